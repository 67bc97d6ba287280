"""Restores of a backup, while producers and a consumer keep running."""

from random import Random

import pytest

from .restoring import Restores
from .scenario import Scenario


@pytest.mark.long_except("1-False", "3-True")
@pytest.mark.parametrize(("nodes", "is_marked"), [(1, False), (1, True), (3, False), (3, True)])
def test_records_that_are_acknowledged_after_a_restore_are_stored(nodes, is_marked):
    world = Scenario(nodes, replication_factor=nodes)
    world.play(lambda _: Restores(world, Random(1), is_marked=is_marked).run())
