"""A few seeds of random damage with other faults; `make sim-damage` runs more."""

import pytest

from .seeds import Seed


@pytest.mark.long_except("1", "50126")
@pytest.mark.parametrize("seed", [*range(1, 21), 50126])
def test_no_repair_gives_up_an_intact_record(seed):
    Seed(seed).check()
