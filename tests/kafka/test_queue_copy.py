"""A task queue moves from minikafka to Apache Kafka, and back."""

from collections import Counter

import pytest

from ..cli.admin.test_queue_copy import (  # noqa: F401
    assert_refused,
    new,
    new_shop,
    old,
    test_a_copy_that_was_used_is_replaced_only_after_its_deletion,
    test_a_killed_copy_is_repeated_and_workers_then_do_what_they_would_at_the_source,
    test_a_second_copy_that_stops_at_any_step_keeps_the_jobs_of_the_first,
)
from ..support.commands import minikafka  # noqa: F401

pytestmark = pytest.mark.long


@pytest.fixture
def there(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers


def test_a_job_that_kafka_has_finished_behind_a_waiting_one_stays_finished(old, new):  # noqa: F811
    new.work()
    new.queue.enqueue_many(map(new.task.job, ("waiting", "accepted")))
    new.acknowledge(accepted="accept")
    assert new.copy_to(old).status == 0
    assert old.work("waiting") == Counter(["waiting"])


def test_a_cluster_without_share_groups_takes_only_a_queue_that_needs_none(
    new_shop,  # noqa: F811
    shared_broker,
    empty_kafka,
):
    empty_kafka.set_feature("share.version", 0)
    sides = shared_broker.bootstrap_servers, empty_kafka.bootstrap_servers
    source, destination = (new_shop(each, share=False) for each in sides)
    source.task.enqueue("first")
    assert_refused(source, destination, "share groups")
    source.work("first")
    source.task.enqueue("second")
    assert source.copy_to(destination).status == 0
    assert destination.work("second") == Counter(["second"])
