"""What is wrong with the security between this node and others, for `minikafka doctor`."""

import asyncio
import logging
from collections.abc import Iterable
from typing import Final

from ...protocol.control import SecurityReport

RECENT_S: Final = 30.0
"""A failure is reported for this time. Nodes try again much sooner, so it is then over."""
MAX_PEERS: Final = 20

log = logging.getLogger("minikafka.security")


class SecurityProblems:
    """Options that weaken the control port, and the recent failures to authenticate."""

    def __init__(self, weaknesses: Iterable[str] = ()) -> None:
        """`weaknesses` are sentences."""
        self._weaknesses = tuple(weaknesses)
        self._outgoing: dict[str, tuple[float, str]] = {}
        self._incoming: dict[str, tuple[float, str]] = {}
        """The time and the text of the last failure of each peer, the oldest first."""

    def cannot_authenticate(self, address: str, reason: str) -> None:
        """Note that a connection to another node has failed; only a new reason is logged."""
        text = f"cannot authenticate with the node at {address}: {reason}"
        if self._note(self._outgoing, address, text):
            log.error("%s", text, stacklevel=2)

    def has_authenticated(self, address: str) -> None:
        """Forget the failure of the connections to this address."""
        self._outgoing.pop(address, None)

    def rejected(self, host: str, reason: str) -> None:
        """Note that a peer of the control port has failed to authenticate."""
        self._note(self._incoming, host, f"its control port has rejected {host}: {reason}")

    def report(self) -> SecurityReport:
        """Return the present problems."""
        warnings = (*self._weaknesses, *self._recent(self._incoming))
        return SecurityReport(warnings, self._recent(self._outgoing))

    def _note(self, failures: dict[str, tuple[float, str]], peer: str, text: str) -> bool:
        """Keep the peer's failure; return whether it differs from the last one."""
        _, last = failures.pop(peer, (0.0, ""))
        if len(failures) == MAX_PEERS:
            del failures[next(iter(failures))]
        failures[peer] = asyncio.get_running_loop().time(), text
        return text != last

    def _recent(self, failures: dict[str, tuple[float, str]]) -> tuple[str, ...]:
        since_s = asyncio.get_running_loop().time() - RECENT_S
        return tuple(text for time_s, text in failures.values() if time_s > since_s)
