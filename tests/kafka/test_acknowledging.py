"""`Consumer.acknowledge` with Apache Kafka."""

import pytest

from ..client import test_acknowledging as ours

orders, new = ours.orders, ours.new
_NEEDS_FAULTS = ours.test_a_refused_commit_at_the_end_is_raised
globals().update(
    (name, test)
    for name, test in vars(ours).items()
    if name.startswith("test_") and test is not _NEEDS_FAULTS
)
pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def servers(kafka_with_groups) -> str:
    return kafka_with_groups.bootstrap_servers
