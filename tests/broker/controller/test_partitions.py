"""Leaders, in-sync and eligible replicas after each event, as tables; see story.py."""

from pathlib import Path
from random import Random

import pytest

from minikafka.broker.controller.alterations import Alteration, OptionChange, alter_configs
from minikafka.broker.controller.topics import NewTopic, create_topic
from minikafka.protocol.api.describe_configs import ConfigResourceType
from minikafka.protocol.api.incremental_alter_configs import AlterConfigOperation

from ...support.golden import Scene, scenes
from .story import Story, play


@scenes(Path(__file__).with_name("leadership.txt"))
def test_leadership(scene: Scene) -> None:
    scene.check(play(scene.text))


@pytest.mark.parametrize(
    ("resource_type", "name", "elr"),
    [
        (ConfigResourceType.TOPIC, "orders", ()),
        (ConfigResourceType.BROKER, "", ()),
        (ConfigResourceType.TOPIC, "others", (2, 3)),
    ],
)
def test_a_change_of_min_isr_empties_the_elr(
    resource_type: int, name: str, elr: tuple[int, ...]
) -> None:
    story = Story()
    story.commit(create_topic(story.image, story.config, NewTopic("others", 1, 1), Random(9)))
    story.play("isr 1")
    assert story.partition.elr == (2, 3)
    change = OptionChange("min.insync.replicas", AlterConfigOperation.SET, "1")
    story.commit(
        alter_configs(story.image, story.config, Alteration(resource_type, name, [change]))
    )
    assert story.partition.elr == elr


def test_a_change_of_min_isr_keeps_the_elr_of_an_empty_isr() -> None:
    story = Story()
    for line in ("isr 1", "fence 2", "fence 3", "fence 1"):
        story.play(line)
    change = OptionChange("min.insync.replicas", AlterConfigOperation.SET, "1")
    topic = Alteration(ConfigResourceType.TOPIC, "orders", [change])
    story.commit(alter_configs(story.image, story.config, topic))
    assert story.partition.elr == (1, 2, 3)
    story.play("unfence 2")
    assert (story.partition.isr, story.partition.elr) == ((2,), ())
