"""A node whose active controller is another node of the test.

    async with serving(tmp_path / "a") as leader, serving(tmp_path / "b") as node:
        link = follow(node, leader)

Both are real standalone nodes. `Link` connects them instead of the control port.
"""

from collections.abc import Callable
from dataclasses import replace
from random import Random
from typing import Any

from minikafka.broker.controller.command import CommandResult
from minikafka.broker.controller.controller import ControllerUnavailable
from minikafka.broker.controller.log_ends import LogEnds
from minikafka.broker.metadata.image import Image
from minikafka.broker.requests.forwarding import answer_forwarded
from minikafka.protocol.control import Forward
from minikafka.protocol.errors import ErrorCode

from ...support.parts import parts_of
from ..in_process import ServedNode


class Link:
    """Replaces a node's access to the active controller by access to another node."""

    is_active = False
    has_leader = True

    def __init__(self, image: Image, leader: ServedNode | None) -> None:
        self.image = image
        self.leader = leader
        self.random = Random(1)
        self.log_ends = LogEnds()
        self.committed_offset = 0
        self.lost = 0
        """Drop this number of requests."""
        self.questions: list[Any] = []
        self.awaited: list[int] = []

    async def send_request(self, question: Any, timeout_ms: int) -> Any:
        assert timeout_ms > 0
        self.questions.append(question)
        if self.leader is None or self.lost:
            self.lost -= 1
            raise ControllerUnavailable
        context = parts_of(self.leader.node).server.context
        if isinstance(question, Forward):
            return await answer_forwarded(
                question, parts_of(self.leader.node).server.dispatcher, context
            )
        return await context.controller.send_request(question, timeout_ms)

    request_decision = send_request

    async def wait_until_applied(self, offset: int) -> None:
        self.awaited.append(offset)

    async def submit(self, command: Callable[[Image], CommandResult]) -> CommandResult:
        del command
        return CommandResult([], ErrorCode.NOT_CONTROLLER)


def follow(node: ServedNode, leader: ServedNode | None) -> Link:
    """Let this node's handlers use the other node as their controller, or none."""
    server = parts_of(node.node).server
    link = Link(server.context.controller.image, leader)
    server.context = replace(server.context, controller=link)
    return link
