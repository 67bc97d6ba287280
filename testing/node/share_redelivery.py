"""The fault `redeliver` for share groups: accepted records come again, as after a failover.

    stage      begins when                        the node
    dropped    a member first accepts records     confirms that, but releases the records
    rewound    a member has some of them again    stores acknowledgements, as it does in between
    repeated   they are accepted or rejected      counts the fault as fired

As after a failover, the first delivery does not count. So the duplicates have the same delivery
count, and no record reaches the limit sooner.

Each leader does this once for a group, and again after a reset or restore.
"""

from collections.abc import Callable, Iterator
from typing import Any

from ...broker.share.state import SharePartitionKey
from ...broker.share.window import ACQUIRED, Window
from ...protocol.api.share_acknowledge import ACCEPT, REJECT, RELEASE
from ..faults import Stage
from .node import TestedNode

type Offset = tuple[SharePartitionKey, int]


class ShareRedelivery:
    """Changes the acknowledgements in requests; `reach` gets a group id and its next stage."""

    def __init__(self, node: TestedNode, reach: Callable[[str, Stage], None]) -> None:
        self._node = node
        self._reach = reach
        self._lost: dict[tuple[str, int], set[Offset]] = {}
        """The dropped acceptances that a group has yet to repeat, by group id and `first_epoch`."""

    def watch(self, request: Any) -> None:
        """Look at a ShareFetch or ShareAcknowledge request before its handler does."""
        name = request.group_id, self._node.first_epoch
        if name not in self._lost:
            lost = set(self._drop(request))
            self._reach(request.group_id, Stage.DROPPED if lost else Stage.NO_PROGRESS)
            if lost:
                self._lost[name] = lost
        elif lost := self._lost[name]:
            keys = {key for key, _ in lost}
            if any(not lost.isdisjoint(self._held(key, request.member_id)) for key in keys):
                self._reach(request.group_id, Stage.REWOUND)
            for key, batch in self._valid_batches(request):
                kinds = enumerate(_types_of(batch), batch.first_offset)
                lost -= {(key, offset) for offset, kind in kinds if kind in (ACCEPT, REJECT)}
            if not lost:
                self._reach(request.group_id, Stage.REPEATED)

    def _drop(self, request: Any) -> Iterator[Offset]:
        """Turn the acceptances of a request into releases, and yield their offsets."""
        for key, batch in self._valid_batches(request):
            window, types = self._window(key), _types_of(batch)
            batch.acknowledge_types = [RELEASE if kind == ACCEPT else kind for kind in types]
            for offset, kind in enumerate(types, batch.first_offset):
                if kind == ACCEPT and window is not None:
                    window.discount(offset, offset + 1)
                    yield key, offset

    def _valid_batches(self, request: Any) -> Iterator[tuple[SharePartitionKey, Any]]:
        """Yield the acknowledgements of records that the sender holds."""
        for topic in request.topics:
            for each in topic.partitions:
                key = SharePartitionKey(request.group_id, topic.topic_id, each.partition_index)
                held = self._held(key, request.member_id)
                for batch in each.acknowledgement_batches:
                    offsets = range(batch.first_offset, batch.last_offset + 1)
                    has_types = len(batch.acknowledge_types) in (1, len(offsets))
                    if has_types and all((key, offset) in held for offset in offsets):
                        yield key, batch

    def _held(self, key: SharePartitionKey, member_id: str) -> set[Offset]:
        window = self._window(key)
        return {
            (key, offset)
            for run in (() if window is None else window.runs)
            if run.status.state is ACQUIRED and run.status.member_id == member_id
            for offset in range(run.first_offset, run.end_offset)
        }

    def _window(self, key: SharePartitionKey) -> Window | None:
        shares = self._node.server.context.coordinators.shares.running
        share = None if shares is None else shares.find(key)
        return None if share is None else share.window


def _types_of(batch: Any) -> list[int]:
    """Return the acknowledge type of each offset."""
    types = list(batch.acknowledge_types)
    return types * (batch.last_offset - batch.first_offset + 1) if len(types) == 1 else types
