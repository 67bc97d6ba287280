"""`until_end` and `batches` with Apache Kafka."""

import pytest

from ..client import test_loops as ours

orders, new, to_end = ours.orders, ours.new, ours.to_end
new_by_default = ours.new_by_default
test_natural_end = ours.test_a_natural_end_commits_at_once
test_later_records = ours.test_later_records_are_left_for_the_next_read
test_gaps = ours.test_markers_aborted_and_deleted_records_do_not_hide_the_end
test_open_transaction = ours.test_an_open_transaction_is_named_and_the_loop_can_go_on
test_beyond_the_log = ours.test_a_committed_offset_beyond_the_log_is_no_end
test_full_batches = ours.test_batches_are_full_while_records_arrive
test_collected = ours.test_no_commit_covers_records_that_are_being_collected
test_two_members = ours.test_a_member_ends_with_its_own_partitions


@pytest.fixture(scope="module")
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers
