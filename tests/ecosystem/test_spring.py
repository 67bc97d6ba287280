"""Three kinds of listener in a Spring Boot application copy every record while nodes are killed."""

from collections import Counter
from pathlib import Path

from minikafka import ConfigResource
from minikafka.sync import AdminClient

from ..support.agreement import Cluster
from .copies import Trial
from .java import Java

GROUP = "spring"
PROFILES = {
    "transactions": (
        "consumer.auto-offset-reset=earliest",
        "consumer.isolation-level=read_committed",
        "consumer.properties.group.protocol=consumer",
        "producer.transaction-id-prefix=spring-",
    ),
    "retries": ("consumer.auto-offset-reset=earliest", "retry.topic.enabled=true"),
    "shares": (),
}
"""The properties below `spring.kafka` for each listener of spring/SpringCopy.java."""


def copies_of(profile: str, cluster: Cluster, trial: Trial, directory: Path) -> Counter[int]:
    """Run the application with one listener while each node is killed, and count its copies."""
    properties = (
        f"bootstrap-servers={cluster.bootstrap_servers}",
        f"consumer.group-id={GROUP}",
        *PROFILES[profile],
    )
    with Java("spring", directory).run(
        "copy.SpringCopy",
        f"--spring.profiles.active={profile}",
        *(f"--spring.kafka.{each}" for each in properties),
    ) as application:
        trial.kill_each_node(application)
        trial.wait_for_all(application)
    return trial.count()


def test_transactions_with_the_consumer_protocol_copy_each_record_once(cluster, trial, tmp_path):
    assert copies_of("transactions", cluster, trial, tmp_path) == Counter(range(trial.written))


def test_records_that_fail_are_copied_from_a_retry_topic(cluster, trial, tmp_path):
    assert copies_of("retries", cluster, trial, tmp_path).keys() == set(range(trial.written))


def test_a_share_listener_copies_each_record(cluster, trial, tmp_path):
    with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
        admin.alter_configs({ConfigResource.group(GROUP): {"share.auto.offset.reset": "earliest"}})
    assert copies_of("shares", cluster, trial, tmp_path).keys() == set(range(trial.written))
