"""The state machine of a group, tested with golden scripts (see `script.py`)."""

from pathlib import Path

import pytest

from minikafka.broker.group.classic.group import ClassicGroup

from ....support.golden import Scene, scenes
from .script import Player, play


@scenes(Path(__file__).with_name("group.txt"))
def test_a_group(scene: Scene) -> None:
    scene.check(play(scene.text))


@pytest.mark.parametrize(("assignment", "has_unassigned"), [("", True), ("unknown-format", False)])
def test_partitions_count_as_unassigned_unless_the_format_is_unknown(
    monkeypatch, assignment, has_unassigned
):
    player = Player()
    player.play("0 join A static=a")
    player.play("0 tick")
    player.play(f"0 sync A A={assignment}")
    monkeypatch.setattr(ClassicGroup, "subscribed_topics", lambda _: {"t"})
    assert player.group._has_unassigned(lambda _: 1) is has_unassigned
