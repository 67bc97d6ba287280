"""Which task or thread holds which open records of a share group. PURE.

A record is open from the call that returns it until it is acknowledged. Its holder is the caller,
the task or thread that asked for it. The explicit mode does not track records.

    the holder        by default                               in implicit mode
    asks for more     it is refused                            its records are accepted
    commits           the same, if none was ever acknowledged  the same
    ends              they are forgotten when their locks end  they are released

A holder that ends may have passed its records on, or caught an exception in the middle of one. Nor
does Python tell an iterator whether `break` or an exception has ended a loop. So the implicit mode
accepts a record from a loop only when the same loop asks for the next one, or by a commit. A commit
during an exception may come from `finally`, after a record has failed, and changes nothing here.
"""

from collections.abc import Callable
from typing import Any, NamedTuple

from ...protocol.api.share_acknowledge import ACCEPT, RELEASE
from ..record import ShareRecord

type Verdicts = list[tuple[ShareRecord, int]]
"""Records that are no longer open, each with ACCEPT or RELEASE."""


class _Held(NamedTuple):
    """The records of one caller by delivery, with its loop and the exception that it handled."""

    records: dict[object, ShareRecord]
    loop: object
    error: BaseException | None


class Holders:
    """The open records of one member, by caller."""

    def __init__(
        self,
        has_ended: Callable[[Any], bool],
        is_locked: Callable[[ShareRecord], bool],
        *,
        is_implicit: bool,
    ) -> None:
        """`has_ended` tells whether the task or thread of a caller has ended."""
        self._has_ended = has_ended
        self._is_locked = is_locked
        self._is_implicit = is_implicit
        self._has_acknowledged = False
        self._held: dict[object, _Held] = {}

    def take(
        self,
        caller: object,
        records: list[ShareRecord],
        loop: object = None,
        error: BaseException | None = None,
    ) -> None:
        """Note the records that a caller gets, in its `for` loop and while it handles an error."""
        earlier = self._held[caller].records if caller in self._held else {}  # of `gather`
        self._held[caller] = _Held(earlier | {_delivery(e): e for e in records}, loop, error)

    def acknowledge(self, record: ShareRecord) -> None:
        """Note that the program has accepted, released or rejected a record."""
        self._has_acknowledged = True
        self.discard(record)

    def discard(self, record: ShareRecord) -> None:
        """Forget a record, whichever caller holds it."""
        delivery = _delivery(record)
        for caller, held in list(self._held.items()):
            held.records.pop(delivery, None)
            if not held.records:
                del self._held[caller]

    def ask(self, caller: object, loop: object = None) -> Verdicts:
        """Note that a caller asks for records; raises RuntimeError if that is refused."""
        if (held := self._held.get(caller)) is None:
            return self._abandoned()
        if not self._is_implicit:
            raise _refusal(held)
        kind = ACCEPT if held.loop in (None, loop) else RELEASE
        return self._settle(caller, kind) + self._abandoned()

    def commit(self, caller: object, error: BaseException | None = None) -> Verdicts:
        """Note that a caller commits while it handles `error`; raises RuntimeError if refused."""
        held = self._held.get(caller)
        if held is not None and error in (None, held.error):
            if self._is_implicit:
                return self._settle(caller, ACCEPT) + self._abandoned()
            if not self._has_acknowledged:
                raise _refusal(held)
        return self._abandoned()

    def close(self) -> Verdicts:
        """Release all records."""
        return [each for caller in list(self._held) for each in self._settle(caller, RELEASE)]

    def _abandoned(self) -> Verdicts:
        callers = [
            caller
            for caller, held in self._held.items()
            if self._has_ended(caller)
            and (self._is_implicit or not any(map(self._is_locked, held.records.values())))
        ]
        return [each for caller in callers for each in self._settle(caller, RELEASE)]

    def _settle(self, caller: object, kind: int) -> Verdicts:
        return [(record, kind) for record in self._held.pop(caller).records.values()]


def _refusal(held: _Held) -> RuntimeError:
    topic, partition, offset = next(iter(held.records.values()))[:3]
    return RuntimeError(
        f"the program has not acknowledged {topic}-{partition} offset {offset}: call "
        "consumer.acknowledge(record) when a record is finished, also if you skip it. To hand "
        'records on to threads or tasks, also set acknowledgement_mode="explicit", or use a '
        'Worker. To get an unfinished record again, call consumer.acknowledge(record, "release").'
    )


def _delivery(record: ShareRecord) -> object:
    """Identify a record, also in the copy that a blocking consumer has deserialized."""
    return record[:3], record.delivery_count, record.topic_id
