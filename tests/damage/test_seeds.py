"""A few seeds of each simulation; `make sim-damage` and `make sim-power` run more."""

import pytest

from .power import PowerFailure
from .seeds import Seed


@pytest.mark.long_except("1", "50126")
@pytest.mark.parametrize("seed", [*range(1, 21), 50126])
def test_no_repair_gives_up_an_intact_record(seed):
    Seed(seed).check()


@pytest.mark.long_except("1", "5", "6")
@pytest.mark.parametrize("seed", range(1, 21))
def test_two_nodes_serve_all_acknowledged_records_after_a_power_failure(seed):
    PowerFailure(seed).check()
