"""The result of a command, and the command that creates a cluster. PURE.

A command is a function that takes the image of the cluster and returns the records to commit. It
changes nothing itself: the records change the image after they are committed. Random values are
arguments. A command that may concern many partitions is a generator, so that the controller can
serve clients between its steps. The image stays the same until the command ends.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any

from ...protocol.errors import ErrorCode
from ...protocol.lazy_dataclass import dataclass
from ..metadata.image import Image
from ..raft.records import ClusterCreated, MetadataRecord
from ..runtime.step_type import Steps

PARTITION_WORK = 4
"""To decide on a partition takes as long as this many entries of `runtime.steps`."""


@dataclass(frozen=True, slots=True)
class CommandResult:
    """The records that a command wants to commit, and the response to send after that.

    A result with an error has no records.
    """

    records: list[MetadataRecord]
    error_code: ErrorCode = ErrorCode.NONE
    message: str | None = None
    value: Any = None
    is_divisible: bool = False
    """Whether the records may be committed in several batches if one is too small.

    The first record is then the last to be committed, so that the change is repeated if the
    controller fails before.
    """

    @property
    def explanation(self) -> str | None:
        """Return the error message, or the meaning of the error code; None for success."""
        return self.message or (self.error_code.message if self.error_code else None)

    def without_records(self) -> CommandResult:
        """Return the same result without records, for requests that only validate."""
        return replace(self, records=[])


def create_cluster(cluster_id: str, broker_id: int, voters: Iterable[int]) -> CommandResult:
    """Return the record that creates a cluster, the first one of its metadata log."""
    record = ClusterCreated(
        cluster_id=cluster_id, broker_id=broker_id, voters=tuple(sorted(voters))
    )
    return CommandResult([record])


type Command = Callable[[Image], CommandResult]
"""Returns the records that change the given image of the cluster."""
type LongCommand = Callable[[Image], Steps[CommandResult]]
