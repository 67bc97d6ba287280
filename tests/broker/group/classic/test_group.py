"""The state machine of a group, tested with golden scripts (see `script.py`)."""

from pathlib import Path

from ....support.golden import Scene, scenes
from .script import play


@scenes(Path(__file__).with_name("group.txt"))
def test_a_group(scene: Scene) -> None:
    scene.check(play(scene.text))
