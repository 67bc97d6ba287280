"""An active controller, and brokers that reach it over connections which a test can cut."""

from pathlib import Path
from random import Random
from typing import Any

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller.broker_lifecycle import BrokerLifecycle
from minikafka.broker.controller.controller import Controller, ControllerUnavailable
from minikafka.broker.controller.topics import NewTopic, create_topic
from minikafka.broker.log.files import Files
from minikafka.broker.metadata.image import Image, PartitionImage
from minikafka.broker.metadata.live_config import LiveConfig
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.node.cluster_member import BrokerSession
from minikafka.protocol.control import Heartbeat, RegisterBroker

from ...support.controllers import controller_of
from ...support.waiting import until

VOTERS = "1@127.0.0.1:1,2@127.0.0.1:2,3@127.0.0.1:3"
SESSION_S = 600
"""Longer than any test waits: most brokers send few heartbeats, and must not be fenced for that."""
CONFIG = BrokerConfig(voters=VOTERS, broker_session_timeout_ms=SESSION_S * 1000)


class Cluster:
    """Node 1 is the active controller and serves the brokers."""

    def __init__(self, controller: Controller, config: BrokerConfig) -> None:
        self.controller = controller
        self.config = config
        self.duties = BrokerLifecycle(controller, LiveConfig(config, controller.image), 1)
        self.incarnations = 0
        self.sessions: list[BrokerSession] = []
        """The sessions of the brokers in this cluster, which `end` stops."""

    async def end(self) -> None:
        """Stop all sessions."""
        for session in self.sessions:
            await session.stop()
        self.duties.end()

    @staticmethod
    async def begin(
        data_dir: Path, config: BrokerConfig | None = None, files: Files | None = None
    ) -> Cluster:
        """Return a cluster in which broker 1 is registered."""
        cluster = Cluster(controller_of(data_dir, files), config or CONFIG)
        await cluster.controller.start()
        await cluster.controller.wait_for_cluster()
        await cluster.register(1, connection=None)
        return cluster

    @property
    def image(self) -> Image:
        """Return the image of the controller."""
        return self.controller.image

    def registration(self, broker_id: int, *, is_lossless: bool = True) -> RegisterBroker:
        """Return the registration of a new process of a broker."""
        self.incarnations += 1
        name = f"{broker_id} for the {self.incarnations}. time"
        return RegisterBroker(broker_id, name, "h", 1, is_lossless)

    async def ask(self, question: Any, connection: Any = "a connection") -> Any:
        """Return the response of the active controller."""
        return await self.controller.request_handlers[type(question)](question, connection)

    async def register(self, broker_id: int, connection: Any = "a connection") -> Any:
        """Register a new process of a broker."""
        return await self.ask(self.registration(broker_id), connection)

    async def beat(self, broker_id: int, *, leave: bool = False, connection: Any = "c") -> Any:
        """Send a heartbeat of a broker that has applied everything."""
        epoch = self.image.brokers[broker_id].epoch
        beat = Heartbeat(broker_id, epoch, self.controller.end_offset - 1, leave)
        return await self.ask(beat, connection)

    async def live(self, *broker_ids: int) -> None:
        """Register and unfence brokers."""
        for broker_id in broker_ids:
            await self.register(broker_id)
            await self.beat(broker_id)
            assert self.state(broker_id) is BrokerState.UNFENCED

    def state(self, broker_id: int) -> BrokerState:
        """Return the state of a broker."""
        return self.image.brokers[broker_id].state

    async def create(self, name: str, *replicas: int) -> None:
        """Create a topic with one partition."""
        topic = NewTopic(name, -1, -1, {0: replicas})
        await self.controller.submit(
            lambda image: create_topic(image, self.config, topic, Random(name))
        )

    def partition(self, name: str) -> PartitionImage:
        """Return the partition of such a topic."""
        return self.image.topics[name].partitions[0]


class Member(Controller):
    """The controller of a follower: it has the same image, and sends requests to the active one."""

    lacks_space = False
    epoch = 1

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.image = cluster.image
        self.is_active = False
        self.is_cut = False
        self.asked: list[Any] = []
        self.committed_offset = 0

    async def send_request(self, question: Any, timeout_ms: int) -> Any:
        """Send a request over this member's connection."""
        del timeout_ms
        self.committed_offset = self.cluster.controller.committed_offset
        self.asked.append(question)
        if self.is_cut:
            raise ControllerUnavailable("cut off")
        return await self.cluster.ask(question, self)

    def session(self, broker_id: int, *, is_lossless: bool = True) -> BrokerSession:
        """Return a new session of this broker."""
        registration = self.cluster.registration(broker_id, is_lossless=is_lossless)
        session = BrokerSession(self, self.cluster.config, registration)
        self.cluster.sessions.append(session)
        return session

    async def live(self, broker_id: int) -> BrokerSession:
        """Return a session of this broker, which is registered and unfenced."""
        session = self.session(broker_id)
        await session.register()
        await until(lambda: not session.is_fenced)
        return session
