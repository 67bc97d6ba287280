"""Stores the user of `sasl.first.user.file`, if the cluster has never had a user.

Only the active controller can do so. So a node tries at its start, and again after each record,
such as that of its own election.
"""

import asyncio
import logging
from dataclasses import asdict

from ..config.options import shown
from ..controller.command import CommandResult
from ..controller.controller import Controller
from ..controller.features import with_needed_format
from ..metadata.image import Image
from ..metadata.records import UserCredentialChanged
from ..runtime.tasks import start_task
from .users import Credentials

log = logging.getLogger("minikafka.security")


class FirstUser:
    """The attempts of one node to store the first user."""

    def __init__(self, controller: Controller, first: Credentials) -> None:
        self._controller = controller
        ((self._name, self._credentials),) = first.items()
        self._attempt: asyncio.Task[None] | None = None

    async def store(self) -> None:
        """Store the user now if that is possible, and otherwise later."""
        await self._try()
        self._controller.listeners.append(self._try_again)

    def _try_again(self, *_: object) -> None:
        is_trying = self._attempt is not None and not self._attempt.done()
        if not is_trying and not self._controller.image.has_had_users:
            self._attempt = start_task(self._try(), "creating the first user")

    async def _try(self) -> None:
        controller = self._controller
        if controller.is_active and (await controller.submit_own(self._command)).records:
            log.info("created the first user, %s", shown(self._name))

    def _command(self, image: Image) -> CommandResult:
        if image.has_had_users:
            return CommandResult([])
        result = CommandResult(
            [
                UserCredentialChanged(user=self._name, mechanism=mechanism, **asdict(credential))
                for mechanism, credential in self._credentials.items()
            ]
        )
        return with_needed_format(result, image)
