"""The state, search, retries, purge and schedules of queues with Apache Kafka."""

import pytest

from ..support.queue_admin import admin  # noqa: F401
from ..support.queues import name  # noqa: F401
from ..tasks.admin.test_admin import (  # noqa: F401
    shop,
    test_a_purge_names_the_other_groups_of_the_topic,
    test_a_purged_reminder_does_not_run_although_a_worker_holds_it,
    test_a_running_worker_continues_after_a_purge,
    test_a_task_queue_is_known_before_its_first_worker,
    test_a_transaction_marker_is_no_job,
    test_a_worker_with_a_long_job_and_dead_letters,
)
from ..tasks.admin.test_operating import (  # noqa: F401
    mail,
    test_a_cancelled_dead_job_is_never_resent_and_no_longer_counts,
    test_a_compaction_and_a_purge_keep_pause_and_cancellations,
    test_a_job_that_fails_after_its_cancellation_ends_as_cancelled,
    test_a_pause_holds_jobs_and_a_cancelled_one_never_runs,
    test_a_pause_that_is_the_only_instruction_outlasts_a_rewrite,
    test_a_task_that_pauses_its_worker_gives_the_reason,
    test_finished_and_cancelled_jobs_behind_a_long_one_do_not_wait,
    test_only_the_named_retry_or_dead_job_runs,
)
from ..tasks.admin.test_retry_now import (  # noqa: F401
    test_a_retry_behind_many_planned_jobs_is_counted,
    test_retries_run_now_and_once_while_other_jobs_keep_their_times,
)
from ..tasks.worker.test_scheduler import (  # noqa: F401
    hourly,
    test_a_purge_neither_ends_nor_repeats_a_schedule,
    test_a_sender_that_freezes_at_its_commit_doubles_no_tick,
    test_old_and_new_workers_send_each_tick_once,
)

pytestmark = pytest.mark.long


@pytest.fixture
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers
