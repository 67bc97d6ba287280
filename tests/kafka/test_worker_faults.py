"""On Apache Kafka too, no fault around a worker loses a job or holds up the others."""

import pytest

from minikafka import AdminClient

from ..chaos.worker_faults import DEAD_LETTER_TOPIC, DELAY_TOPIC, SHORT, TOPIC, FaultTrial
from ..client import test_recreated_topics as recreated
from ..client.recreated_topic import Topic
from ..worker import test_worker_handovers as handovers

pytestmark = pytest.mark.long

naming = recreated.naming
test_old_offsets = recreated.test_offsets_of_the_old_topic_are_neither_position_nor_commit
test_old_offsets_in_a_transaction = recreated.test_a_transaction_with_offsets_of_the_old_topic_fails
test_fewer_partitions = recreated.test_a_producer_follows_a_new_topic_with_fewer_partitions
test_new_topic = recreated.test_a_worker_handles_all_jobs_of_the_new_topic
test_expired = recreated.test_a_worker_counts_the_jobs_that_expired_while_it_was_stopped
test_blocked = handovers.test_jobs_that_block_beyond_the_session_are_committed
test_stop = handovers.test_a_worker_that_stops_hands_over_what_its_long_job_does_not_need


@pytest.fixture
async def topic(kafka_with_groups):
    async with AdminClient(bootstrap_servers=kafka_with_groups.bootstrap_servers) as admin:
        yield Topic(kafka_with_groups.bootstrap_servers, admin)


async def test_faults_around_the_workers_lose_no_job(apache_kafka, topic, tmp_path):
    nodes = {apache_kafka.bootstrap_servers: apache_kafka.pid}
    await FaultTrial(nodes, tmp_path, "classic", 1).run(SHORT)
    await topic.admin.delete_topics([TOPIC, DELAY_TOPIC, DEAD_LETTER_TOPIC])
