"""The share consumer's acknowledgements and its set-up of a new group, with Apache Kafka."""

import pytest

from ..client import test_share_acknowledging as rule
from ..client import test_share_group_setup as setup

pytestmark = pytest.mark.long
orders = rule.orders
test_new_group = setup.test_a_new_group_gets_the_waiting_records_and_no_aborted_ones
test_dead_letter = setup.test_a_record_that_fails_five_starts_becomes_a_dead_letter
test_configs = setup.test_configs_that_are_set_stay
test_begun = setup.test_a_group_that_has_begun_stays_as_it_is
test_joined = setup.test_a_group_that_has_only_joined_is_new
test_reset = setup.test_a_group_that_was_only_reset_is_new
test_second_read = rule.test_a_second_read_is_refused_until_the_record_is_acknowledged
test_commit = rule.test_a_commit_accepts_nothing_and_is_refused_before_any_acknowledgement
test_exception = rule.test_a_commit_during_an_exception_accepts_nothing_even_later
test_batch = rule.test_a_batch_is_acknowledged_whole_or_not_at_all
test_list = rule.test_the_result_for_a_list_has_the_error_of_any_record
test_thread = rule.test_another_thread_acknowledges_while_the_reader_blocks_or_sleeps
test_tasks = rule.test_each_task_has_its_own_open_records
test_undecodable = rule.test_a_record_that_cannot_be_decoded_is_not_open
test_ends = rule.test_no_end_of_a_program_skips_a_record
test_kill = rule.test_a_killed_program_has_accepted_at_most_what_it_acknowledged


@pytest.fixture(scope="module")
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers
