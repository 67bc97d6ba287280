"""On Apache Kafka too, a read to the end is whole or raises, and follows a new topic."""

import pytest

from minikafka import AdminClient, NewTopic, sync

from ..client import test_whole_reads as ours
from ..client import test_whole_reads_at_random as at_random
from ..client.recreated_topic import Topic
from ..support.waiting import block_until
from .conftest import _running

impatient = ours.impatient
test_missing = ours.test_a_read_of_a_missing_topic_raises_and_creates_nothing
test_deleted = ours.test_a_read_raises_if_its_topic_is_deleted
test_hole = ours.test_a_hole_ends_the_read_after_the_records_before_it
test_transaction = ours.test_a_transaction_that_is_open_at_the_start_is_read_whole
test_awaited = ours.test_an_endless_read_warns_once_of_a_missing_topic_and_gets_its_first_record
test_new_topic = ours.test_a_read_gets_a_new_topic_with_as_many_records_and_fewer_partitions
test_seek = ours.test_a_seek_in_all_partitions_follows_a_new_topic_with_fewer
test_pattern = ours.test_a_pattern_leaves_out_a_topic_that_was_deleted_before_the_read
test_share = ours.test_a_share_consumer_follows_a_new_topic_with_fewer_partitions
test_slow_batch = ours.test_a_batch_that_is_too_slow_for_the_group_raises
test_busy_cleaner = at_random.test_a_read_ends_although_the_cleaner_runs_between_all_its_records
test_at_random = at_random.test_a_read_is_whole_or_raises

pytestmark = pytest.mark.long


@pytest.fixture
async def topic(kafka_with_groups):
    async with AdminClient(bootstrap_servers=kafka_with_groups.bootstrap_servers) as admin:
        yield Topic(kafka_with_groups.bootstrap_servers, admin)


@pytest.fixture(scope="module")
def eager_servers(tmp_path_factory):
    settings = {name.replace(".", "_"): value for name, value in at_random.EAGER.items()}
    directory = tmp_path_factory.mktemp("eager-kafka")
    for node in _running(directory, log_initial_task_delay_ms="0", **settings):
        yield node.bootstrap_servers


def test_a_group_ignores_an_offset_that_its_coordinator_could_not_delete(
    empty_kafka, second_broker
):
    def fill(count: int) -> None:
        admin.create_topics([NewTopic("orders", replica_assignments={0: [1]})])
        with sync.Producer(**options) as producer:
            producer.send_many("orders", [b"order"] * count)

    def read() -> int:
        with sync.Consumer("orders", group_id="g", enable_auto_commit=True, **options) as consumer:
            return sum(1 for _ in consumer.until_end())

    options = {"bootstrap_servers": empty_kafka.bootstrap_servers}
    with sync.AdminClient(**options) as admin:
        block_until(lambda: len(admin.describe_cluster().brokers) == 2)
        configs, on_second = {"cleanup.policy": "compact"}, {0: [2]}
        admin.create_topics(
            [NewTopic("__consumer_offsets", configs=configs, replica_assignments=on_second)]
        )
        fill(6)
        assert read() == 6
        second_broker.shut_down()
        admin.delete_topics(["orders"])
        fill(10)
        second_broker.start()
        assert read() == 10
