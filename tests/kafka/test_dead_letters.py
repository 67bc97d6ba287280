"""Dead letters with Apache Kafka."""

import pytest

from ..worker.dead_letters import test_topic as ours

pytestmark = pytest.mark.long
shop = ours.shop
test_selections = ours.test_each_selection_resends_only_what_is_left
test_overlapping_runs = ours.test_runs_at_the_same_time_resend_each_letter_once_and_in_order
test_letters_of_a_broker = ours.test_a_letter_of_a_broker_gets_its_contents_from_the_original_topic
test_refusals = ours.test_a_refused_letter_holds_up_only_those_with_its_key
test_crashes = ours.test_a_run_after_a_crash_resends_only_the_rest


@pytest.fixture
def servers(apache_kafka) -> str:
    return apache_kafka.bootstrap_servers
