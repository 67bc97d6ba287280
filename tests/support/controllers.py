"""Controllers with brokers and topics, without a node around them."""

from collections.abc import Callable
from pathlib import Path
from random import Random

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller.brokers import register_broker
from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.controller import Controller
from minikafka.broker.controller.producer_ids import reserve_producer_ids
from minikafka.broker.controller.topics import NewTopic, create_topic, delete_topic
from minikafka.broker.log.files import Files
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.metadata.image import Image
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.raft.records import MetadataRecord
from minikafka.protocol.control import RegisterBroker

from ..broker.in_process import SetClock

CONFIG = BrokerConfig()


def controller_of(data_dir: Path, files: Files | None = None) -> Controller:
    """The controller of a data directory, opened as after a crash."""
    return Controller.open(files or Files(), str(data_dir), SetClock(), Random(1), Confirmed())


async def started(data_dir: Path, files: Files | None = None) -> Controller:
    """The same, when it is active."""
    controller = controller_of(data_dir, files)
    await controller.start()
    await controller.wait_for_cluster()
    return controller


def creating(name: str, partitions: int = 1) -> Callable[[Image], CommandResult]:
    """The command that creates a topic."""
    return lambda image: create_topic(image, CONFIG, NewTopic(name, partitions), Random(name))


async def populated(data_dir: Path, files: Files | None = None) -> Controller:
    """A controller after some commands."""
    controller = await started(data_dir, files)
    registration = RegisterBroker(1, "", "", 0, True)
    await controller.submit(
        lambda image: register_broker(image, CONFIG, registration, 1, BrokerState.UNFENCED)
    )
    await controller.submit(creating("a", 3))
    await controller.submit(creating("b"))
    await controller.submit(lambda image: delete_topic(image, image.topics["a"].topic_id))
    await controller.submit(lambda image: reserve_producer_ids(image, 1))
    return controller


class VoterAdded(MetadataRecord):
    """A record of a later release."""
