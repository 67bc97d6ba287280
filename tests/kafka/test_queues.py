"""The state and the purge of queues with Apache Kafka."""

import pytest

from ..client.queues.test_admin import (  # noqa: F401
    admin,
    shop,
    test_a_purge_names_the_other_groups_of_the_topic,
    test_a_purged_reminder_does_not_run_although_a_worker_holds_it,
    test_a_running_worker_continues_after_a_purge,
    test_a_task_queue_is_known_before_its_first_worker,
    test_a_transaction_marker_is_no_job,
    test_a_worker_with_a_long_job_and_dead_letters,
)

pytestmark = pytest.mark.long


@pytest.fixture
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers
