"""An optimisation: consumers that wake together verify the same batches only once.

Sharing ends when they have their responses, so a later fetch finds any new damage.
"""

from ..log.log import Log
from ..log.segment import FileSlice

type _Read = tuple[Log, int, int, int, bool, bool]
"""A log, and the arguments of `Log.read`."""


class SharedReads:
    """Within a `with` block, equal reads of a log get the same result. The block must not await."""

    __slots__ = ("_slices",)

    def __init__(self) -> None:
        self._slices: dict[_Read, FileSlice | None] | None = None

    def __enter__(self) -> None:
        self._slices = {}

    def __exit__(self, *error: object) -> None:
        self._slices = None

    def read(
        self,
        log: Log,
        offset: int,
        max_bytes: int,
        end_offset: int,
        at_least_one: bool,
        verify: bool,
    ) -> FileSlice | None:
        """Return the result of `Log.read`, or raise its errors."""
        slices = self._slices
        if slices is None:
            return log.read(offset, max_bytes, end_offset, at_least_one, verify)
        key = (log, offset, max_bytes, end_offset, at_least_one, verify)
        if key not in slices:
            slices[key] = log.read(offset, max_bytes, end_offset, at_least_one, verify)
        return slices[key]
