"""The records in which workers note for which dead letters they have enqueued hooks. PURE.

A *hook* is a function from `on_dead`, which a job of its own calls for each dead letter.

    key                 value
    start of an id      a mark: the id of a hook's job that was sent
    CHECKPOINT_KEY      a `Checkpoint`, as JSON

A mark matters only until the next checkpoint. There are 65,536 keys for marks, so compaction bounds
the topic. If it removes a mark too early, that hook runs twice.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Final, NamedTuple

CHECKPOINT_KEY: Final = b"checkpoint"


class TopicEnds(NamedTuple):
    """The id of a topic and its end offsets; both are empty if it does not exist."""

    topic_id: str
    offsets: Mapping[int, int]
    leader_epochs: Mapping[int, int] = MappingProxyType({})
    """The epochs in which the offsets were listed; a stored checkpoint may have none."""

    def since(self, earlier: TopicEnds) -> dict[int, range]:
        """Return, by partition, the offsets that were added since the `earlier` end offsets."""
        starts = earlier.offsets if earlier.topic_id == self.topic_id else dict[int, int]()
        new = {index: range(starts.get(index, 0), end) for index, end in self.offsets.items()}
        return {index: offsets for index, offsets in new.items() if offsets}


class Checkpoint(NamedTuple):
    """How far the dead letters were checked for `on_dead` hooks that still have to be enqueued.

    The letters from `ends` on remain to be checked for these `hooks`. The hook jobs already sent
    for them are noted in the hook log, from the offset `first_mark` on.
    """

    hooks: frozenset[str]
    first_mark: int
    ends: TopicEnds

    def encoded(self) -> bytes:
        """Return this checkpoint as JSON, for the value of a record."""
        members = {"hooks": sorted(self.hooks), "first_mark": self.first_mark}
        ends = self.ends._asdict()
        if not self.ends.leader_epochs:
            del ends["leader_epochs"]
        return json.dumps(members | ends).encode()


def parse_checkpoint(value: bytes) -> Checkpoint | None:
    """Parse the record that says how far dead letters were checked for hooks; else None."""
    try:
        members = json.loads(value)
        offsets = {int(index): int(end) for index, end in members["offsets"].items()}
        epochs = {int(index): int(e) for index, e in members.get("leader_epochs", {}).items()}
        ends = TopicEnds(members["topic_id"], offsets, epochs)
        return Checkpoint(frozenset(members["hooks"]), int(members["first_mark"]), ends)
    except AttributeError, KeyError, TypeError, ValueError:
        return None


def last_of_each(hooks: frozenset[str], newest_first: Iterable[Checkpoint]) -> Iterator[Checkpoint]:
    """Yield the newest checkpoint that names each of these hooks.

    Each is reduced to the hooks for which it is the newest.
    """
    for checkpoint in newest_first:
        if found := hooks & checkpoint.hooks:
            hooks -= found
            yield checkpoint._replace(hooks=found)


def mark_of(job_id: str) -> tuple[bytes, bytes]:
    """Return the value and the key of the record that notes that a hook's job was sent."""
    return job_id.encode(), job_id[:4].encode()
