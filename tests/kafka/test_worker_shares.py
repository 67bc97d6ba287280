"""The worker in a share group of Apache Kafka."""

import pytest

from ..worker import test_worker_shares as ours

pytestmark = pytest.mark.long
jobs = ours.jobs
test_burst = ours.test_workers_share_a_burst_that_was_written_to_one_partition_before_them
test_retries = ours.test_retries_and_pauses_use_no_deliveries
test_limit = ours.test_a_job_that_each_stop_releases_becomes_a_dead_letter_before_it_is_dropped
test_letter_of_the_broker = (
    ours.test_if_the_worker_cannot_write_the_last_dead_letter_the_broker_does
)
test_stop = ours.test_a_stop_finishes_running_jobs_and_releases_the_others_at_once
test_aborted_and_delayed = ours.test_aborted_jobs_are_skipped_and_delayed_ones_arrive
test_configs = ours.test_the_users_configs_stay_and_a_conflict_is_an_error


@pytest.fixture(scope="module")
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers
