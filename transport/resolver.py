"""Resolves host names, and remembers the answers for times when the name servers fail.

The system waits 5 s for a dead name server before it asks the next one. That is longer than a node
waits for a connection. So each name has one look-up at a time, which outlasts its callers.

    fresh        the answer of a look-up that has just ended
    remembered   the previous answer, if the look-up is late or fails (RFC 8767)

A remembered address may belong to another host by now, so `Connector` checks who answers there.

"No such name" does not prove that a name was removed. glibc reports the error of the last source in
nsswitch.conf, so with Red Hat's `hosts: files dns myhostname`, dead name servers give this error
too. The addresses are therefore kept for KEEP_UNKNOWN_S.
"""

import asyncio
import logging
import math
from collections.abc import Callable, Collection, Iterable
from typing import Any, Final, Self

from ..hosting.addresses import Address, is_name
from ..hosting.system.names import addresses_in, is_temporary, start_look_up

LATE_S: Final = 0.25
"""How long a look-up may take before the remembered addresses are used."""
FRESH_S: Final = 1.0
"""How long an answer is used without a new look-up, as librdkafka's broker.address.ttl. Otherwise a
caller that gives up just before each answer would never get one."""
KEEP_UNKNOWN_S: Final = 3600.0
"""How long the addresses of a name are used after the first "no such name"."""
MAX_NAMES: Final = 1000

log = logging.getLogger("minikafka.network")


class _Name:
    """The last answer for one host name, and its latest look-up."""

    def __init__(self) -> None:
        self.addresses: list[str] = []
        self.cluster_ids: dict[int, str] = {}
        """The cluster of the broker at each port."""
        self.look_up: asyncio.Future[list[Any]] | None = None
        self.began_s = self.answered_s = -math.inf
        self.expires_s = math.inf
        """When the addresses are forgotten, if the name has been reported as unknown."""
        self.has_warned = False

    def note_outcome(self, look_up: asyncio.Future[list[Any]]) -> None:
        """Remember the answer of a look-up that has ended."""
        if look_up.cancelled():
            return
        if (error := look_up.exception()) is None:
            self.addresses = addresses_in(look_up.result())
            self.answered_s = look_up.get_loop().time()
            self.expires_s, self.has_warned = math.inf, False
        elif not is_temporary(error):
            self.expires_s = min(self.expires_s, look_up.get_loop().time() + KEEP_UNKNOWN_S)


class Resolver:
    """The host names of one client or node. Any event loop may use it, also after a fork."""

    def __init__(self) -> None:
        self._names: dict[str, _Name] = {}

    def __reduce__(self) -> tuple[type[Self], tuple[()]]:
        """Let a copy start empty, because a look-up cannot be copied."""
        return type(self), ()

    async def fresh(self, host: str) -> list[str]:
        """Return the IP addresses of a name or an IP address; raises OSError or UnicodeError."""
        if not is_name(host):
            return [host]
        look_up = self._look_up(host)
        await asyncio.wait([look_up])  # Unlike `await look_up`, this does not cancel it.
        return addresses_in(look_up.result())

    async def remembered(self, host: str) -> list[str]:
        """Return the previous addresses of a host if its look-up is late or fails.

        If the list is empty, call `fresh`.
        """
        name = self._names.get(host)
        if name is None or not name.addresses:
            return []
        look_up = self._look_up(host)
        await asyncio.wait([look_up], timeout=name.began_s + LATE_S - look_up.get_loop().time())
        if _has_answer(look_up):
            return []
        if look_up.get_loop().time() >= name.expires_s:
            name.addresses = []
        elif name.expires_s < math.inf and not name.has_warned:
            name.has_warned = True
            log.warning(
                "the host name %s no longer resolves; trying its last address (%s) for up to an "
                "hour. Check the name servers, unless that host was stopped or removed",
                host,
                ", ".join(name.addresses),
            )
        return name.addresses

    def if_moved(self, host: str, addresses: Collection[str], then: Callable[[], object]) -> None:
        """Call `then` if a host has none of these addresses, now or after a new look-up."""

        def has_moved() -> bool:
            known = self._name(host).addresses
            return bool(known) and set(addresses).isdisjoint(known)

        if not is_name(host):
            return
        if has_moved():
            then()
        else:
            self._look_up(host).add_done_callback(lambda _: has_moved() and then())

    def prepare(self, hosts: Iterable[str]) -> None:
        """Look up new names in the background: the name servers may be dead at their first use."""
        for host in filter(is_name, hosts):
            if self._name(host).look_up is None:
                self._look_up(host)

    def note_brokers(self, addresses: Iterable[Address], cluster_id: str) -> None:
        """Remember to which cluster the brokers at these addresses belong, and `prepare` them."""
        for host, port in addresses:
            self._name(host).cluster_ids[port] = cluster_id
            self.prepare([host])

    def cluster_id(self, host: str, port: int) -> str:
        """Return the id that `note_brokers` got for an address; empty if there is none."""
        name = self._names.get(host)
        return "" if name is None else name.cluster_ids.get(port, "")

    def _name(self, host: str) -> _Name:
        if (name := self._names.get(host)) is None:
            if len(self._names) >= MAX_NAMES:
                self._names.clear()
            name = self._names[host] = _Name()
        return name

    def _look_up(self, host: str) -> asyncio.Future[list[Any]]:
        """Return this event loop's look-up that is running or fresh, or else start one."""
        loop, name = asyncio.get_running_loop(), self._name(host)
        look_up, is_fresh = name.look_up, loop.time() < name.answered_s + FRESH_S
        if look_up is None or look_up.get_loop() is not loop or (look_up.done() and not is_fresh):
            look_up = name.look_up = start_look_up(host)
            name.began_s = loop.time()
            look_up.add_done_callback(name.note_outcome)
        return look_up


def _has_answer(look_up: asyncio.Future[list[Any]]) -> bool:
    return look_up.done() and not look_up.cancelled() and look_up.exception() is None
