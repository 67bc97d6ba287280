"""The sweep in the simulator: a sample of its cases, or all with `make damage`."""

import pytest

from .cases import cases_to_run
from .sweep import Run

pytestmark = pytest.mark.independent


@pytest.mark.long_except(
    "quorum-*",
    "*.log:bit-value:leader:*",
    "*.txnindex:*",
    "__transaction_state-0/*",
    "__cluster_metadata-0/*.log:*",
)
@pytest.mark.parametrize("case", cases_to_run("leader", "follower"), ids=str)
def test_three_nodes_repair(case):
    Run(case).check()


@pytest.mark.parametrize("case", cases_to_run("alone"), ids=str)
def test_a_single_node_is_right_or_names_the_file(case):
    Run(case).check()
