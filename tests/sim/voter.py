"""A node that is only a controller: a voter of the quorum, without partitions.

It has the constructor, `start` and `stop` of a Node, so that a Machine can run it.
"""

import asyncio
from random import Random
from typing import Any, cast

from minikafka.broker.config.addresses import control_address
from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller.controller import Controller
from minikafka.broker.log.files import Files
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.network.control_port import ControlContext, ControlServer
from minikafka.broker.raft.metadata_log import METADATA_LOG
from minikafka.broker.raft.peers import QuorumConfig
from minikafka.broker.runtime.process import WallClock

CHECKPOINT_S = 5.0


class VoterNode:
    """A controller without a broker."""

    def __init__(
        self, config: BrokerConfig, *, files: Files, clock: WallClock, random: Random
    ) -> None:
        self.parts = self
        """For `parts_of`."""
        self._config = config
        self._files = files
        self._clock = clock
        self._random = random
        self.controller: Controller
        self.member = None
        self._checkpoints: OffsetCheckpoints
        self._control: ControlServer
        self.stopping: asyncio.Future[Exception | None]
        self._checkpointing: asyncio.Task[None]

    async def start(self) -> None:
        """Load the metadata log and join the quorum."""
        loop = asyncio.get_running_loop()
        self.stopping = loop.create_future()
        self._control = ControlServer(loop)
        await self._control.bind(*control_address(self._config))
        files, data_dir = self._files, self._config.data_dir or ""
        files.make_directory(data_dir)
        self._checkpoints = OffsetCheckpoints(files, data_dir)
        self.controller = Controller.open(
            files,
            data_dir,
            self._clock,
            self._random,
            self._checkpoints.find(METADATA_LOG),
            QuorumConfig(
                self._config.node_id,
                f"disk of {self._config.node_id}",
                voters=self._config.voter_addresses,
            ),
        )
        self.controller.on_failure = self._fail
        none = cast(Any, None)
        await self._control.serve(ControlContext(self.controller, none, none, none))
        await self.controller.start()
        self._checkpointing = loop.create_task(self._checkpoint_rounds())

    async def stop(self) -> None:
        """Shut down cleanly."""
        self._checkpointing.cancel()
        await self._control.stop()
        await self.controller.close()

    def _fail(self, error: Exception) -> None:
        if not self.stopping.done():
            self._control.close()
            self.stopping.set_result(error)

    async def _checkpoint_rounds(self) -> None:
        while True:
            await asyncio.sleep(CHECKPOINT_S)
            await self._checkpoints.save({METADATA_LOG: self.controller.confirmed}, {})
