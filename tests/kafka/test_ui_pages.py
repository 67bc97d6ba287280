"""The pages of records, groups and queues in Chromium, with Apache Kafka."""

import pytest

from minikafka.testing.kafka import Kafka

from ..ui.browser import PROGRAM
from ..ui.desk import desk as desk
from ..ui.desk import with_ui
from ..ui.test_actions import (  # noqa: F401
    test_a_group_is_reset_to_an_offset_or_a_time_in_one_topic,
    test_a_purge_spares_the_jobs_that_came_after_its_question,
    test_a_record_can_be_binary_or_null_and_its_headers_are_trimmed,
    test_a_reset_is_refused_if_the_group_has_moved_since_the_question,
    test_a_topic_is_emptied_except_for_later_records_unless_a_queue_owns_it,
    test_an_open_job_shows_its_present_state,
    test_waiting_leaves_out_a_cancelled_job_of_a_paused_queue,
)
from ..ui.test_facts import (  # noqa: F401
    test_a_compacted_topic_is_refused_before_the_question,
    test_a_date_without_a_time_shows_the_records_from_that_day_on,
    test_a_group_that_has_committed_since_the_question_stays,
    test_a_job_that_is_cancelled_among_many_dead_ones_leaves_the_count_and_the_list,
    test_a_job_that_is_cancelled_among_many_delayed_ones_no_longer_counts,
    test_a_new_dead_letter_shows_that_it_was_resent,
    test_a_node_that_does_not_exist_is_no_failure_of_the_cluster,
    test_a_purge_does_not_count_the_jobs_that_ran_during_its_question,
    test_a_purge_of_delayed_jobs_names_the_retries_among_them,
    test_a_resend_log_is_deleted_only_after_its_dead_letters,
    test_a_reset_of_all_topics_includes_the_partitions_without_a_commit,
    test_a_write_without_an_answer_may_have_been_made,
    test_aborted_records_are_marked_and_do_not_arrive_as_new_ones,
    test_beside_a_worker_the_result_of_a_purge_is_an_upper_bound,
    test_jobs_are_found_by_a_pasted_uuid_and_by_its_start,
    test_new_records_leave_with_a_deletion,
    test_partitions_without_a_commit_are_shown_beside_the_lag,
    test_the_newest_records_say_that_they_are_old_and_follow_a_new_topic,
    test_two_pages_that_resend_the_same_letters_give_only_true_reasons,
)

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.long,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]


@pytest.fixture(scope="module")
def shared(kafka_with_groups):
    class Apache(Kafka):
        bootstrap_servers = kafka_with_groups.bootstrap_servers

    yield from with_ui(Apache())
