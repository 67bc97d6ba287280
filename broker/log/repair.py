"""Repairing a damaged log, so that it can be served again: `minikafka log repair`.

If confirmed records are damaged or missing, the broker refuses the log at start and changes none of
its files, because that could not be undone. With this command, an operator decides to continue
without these records:

    problem                                            repair
    damage below the log start                         the deleted batches are erased; a second
                                                       run checks the rest
    damage (see `recovery`) at a later offset          all bytes from there on are kept in
                                                       <base>.cut files, and the log ends there
    the log ends below the offsets in the              the checkpoints are lowered to the end of
    checkpoints                                        the log
    either of these, with `skips`                      the lost batches are replaced by empty ones,
                                                       and later records stay (see `salvage`)
    a compacted segment has other valid batches        they are accepted
    closed segments have gaps, but no damage           the gaps are accepted
    the first segments are missing                     the log starts at the next one
    an unreadable leader-epoch-checkpoint, or a        the file is kept as <name>.cut; the next
    wrong partition.metadata                           start creates it from the log and the topic

Nothing else is deleted.

The first step removes the marker of a clean shutdown and the file `last-run`, so that the next
start counts as one that may have lost records. It begins new leader epochs, from which consumers
and followers learn that records they have read are gone. The last step lowers the checkpoints, so
the broker still refuses the log after an interrupted repair.

Not supported: the metadata log. A voter that forgets records must not vote again with the same
directory id (see `raft/metadata_log`).
"""

import gc
import os
from contextlib import suppress
from functools import reduce
from typing import NamedTuple

from . import checkpoints, erasing, last_run, salvage
from .checkpoints import LEADER_EPOCHS, PARTITION_METADATA, CorruptCheckpoint
from .files import CorruptLog, Files
from .holes import Hole
from .offset_checkpoints import OffsetCheckpoints, directory_name
from .recovery import (
    Damage,
    bytes_after,
    copy_to_cut,
    find_damage,
    free_path,
    list_segments,
    missing_start,
    truncate_at,
)
from .scan import Expectations, Gaps
from .segment import Segment, add_to_fingerprint
from .steps import run_through
from .topic_partition import TopicPartition


class Finding(NamedTuple):
    """A problem in a log's files, and the change that repairs it."""

    path: str
    problem: str
    remedy: str


class LogRepair:
    """The repair of one log, while its node is not running.

    Creating the object checks the log, and `mend` repairs it.
    """

    def __init__(
        self, files: Files, data_dir: str, name: TopicPartition, *, skips: bool = False
    ) -> None:
        """Check the log. With `skips`, the repair keeps the records after the damage."""
        self._files = files
        self._data_dir = data_dir
        self._directory = f"{data_dir}/{directory_name(name)}"
        self._name = name
        self._checkpoints = OffsetCheckpoints(files, data_dir)
        self._confirmed = self._checkpoints.find(name)
        self._unreadable = self._find_unreadable()
        self._segments = self._list_segments()
        self._damage = run_through(find_damage(self._segments, 0))
        self._gap = None if skips else self._accept_gaps()
        self._holes: dict[Segment, list[salvage.Skip]] = {}
        if skips:
            self._holes = salvage.find_holes(self._list_segments(), self._confirmed.end_offset)
        self._changed = self._find_changed()
        self._deleted = run_through(erasing.find_damaged(files, self._directory, self._confirmed))

    @property
    def end_offset(self) -> int:
        """The end offset of the valid part of the log."""
        if self._damage is not None:
            return self._damage.offset
        return self._segments[-1].next_offset if self._segments else 0

    @property
    def truncates(self) -> bool:
        """Whether the repair removes everything after the damage."""
        return self._damage is not None and not (self._holes or self._deleted)

    def findings(self) -> list[Finding]:
        """Return all problems of the log, with their repairs."""
        if self._deleted is not None:
            path = self._deleted[0].path("log")
            remedy = "erase them; all other records stay. Then check the log again"
            return [Finding(path, f"{path} has damage in deleted records", remedy)]
        found = [
            Finding(path, problem, f"rename it to {path}.cut; the next start creates a new file")
            for path, problem in self._unreadable.items()
        ]
        if self._segments and (missing := missing_start(self._segments, self._confirmed)):
            remedy = f"start the log at offset {self._segments[0].base_offset}"
            found.append(Finding(missing.path, str(missing), remedy))
        found += [
            Finding(each.path, str(each), "accept them; some may be old, or have a wrong offset")
            for each in self._changed
        ]
        if self._gap is not None:
            remedy = "accept the gaps, which compaction may have left; all records stay"
            found.append(Finding(self._gap.path, str(self._gap), remedy))
        if self._holes:
            return found + [
                _describe_hole(segment.path("log"), each.hole)
                for segment, skips in self._holes.items()
                for each in skips
            ]
        if self._damage is not None:
            found.append(self._describe(self._damage))
        confirmed = self._confirmed.end_offset
        if self.end_offset < confirmed:
            lost = f"offsets {self.end_offset} to {confirmed - 1}"
            problem = f"{lost} are missing, although their records may have been acknowledged"
            remedy = f"lower the checkpoints to {self.end_offset}"
            found.append(Finding(self._directory, problem, remedy))
        return found

    def mend(self) -> list[str]:
        """Repair all problems; return the paths of the .cut files with the removed data."""
        self._files.unlink(f"{self._data_dir}/{checkpoints.CLEAN_SHUTDOWN}")
        if self._deleted is not None:
            self._checkpoints.forget_fingerprints([self._name])
            self._close_segments()
            run_through(erasing.erase(self._files, *self._deleted))
            self._segments = self._list_segments()
            self._damage = run_through(find_damage(self._segments, 0))
            return []
        last_run.remove(self._files, self._data_dir)
        kept = [self._set_aside(path) for path in self._unreadable]
        if self._gap is not None:
            self._checkpoints.update({self._name: self._confirmed})
        self._checkpoints.forget_fingerprints([self._name])
        self._confirmed = self._checkpoints.find(self._name)
        if self._holes:
            kept += self._fill_holes()
        if self._damage is not None:
            segment = self._segments[self._damage.segment_index]
            copies = run_through(copy_to_cut(self._files, segment, self._damage.error.position))
            kept += truncate_at(self._files, self._segments, self._damage, copies=copies)
        if self._segments and missing_start(self._segments, self._confirmed):
            start_offset = self._segments[0].base_offset
            row = self._confirmed._replace(log_start_offset=start_offset, checksums=None)
            self._checkpoints.update({self._name: row})
        self._checkpoints.lower(self._name, self.end_offset)
        return kept

    def _close_segments(self) -> None:
        """Forget the checked segments, because Windows cannot replace their files while open."""
        self._segments, self._holes, self._damage, self._gap = [], {}, None, None
        gc.collect()  # The tracebacks of errors refer to the files, and may form cycles.

    def _accept_gaps(self) -> CorruptLog | None:
        """Allow gaps within closed segments if they are the only damage, and return the first.

        A stored checkpoint may not allow them if `cleanup.policy` changed during a compaction.
        """
        strict, damage = self._confirmed, self._damage
        if damage is None:
            return None
        gaps = strict.gaps.including(Gaps(self._segments[-1].base_offset, 0))
        self._confirmed = strict._replace(gaps=gaps)
        segments = self._list_segments()
        if run_through(find_damage(segments, 0)) is not None:
            self._confirmed = strict
            return None
        self._segments, self._damage = segments, None
        return damage.error

    def _fill_holes(self) -> list[str]:
        """Rewrite the segments with holes, and check the log again."""
        self._files.unlink(f"{self._directory}/{LEADER_EPOCHS}")  # An epoch may begin in a hole.
        self._confirmed = self._confirmed._replace(checksums=None)
        self._checkpoints.update({self._name: self._confirmed})
        holes = self._holes
        self._close_segments()
        kept = [path for each in holes.items() for path in salvage.fill_holes(self._files, *each)]
        self._segments = self._list_segments()
        self._damage = run_through(find_damage(self._segments, 0))
        return kept

    def _list_segments(self) -> list[Segment]:
        """Return the segments that the node would read, with what it expects of their batches."""
        confirmed, expected = self._confirmed, Expectations(self._confirmed.gaps)
        path = f"{self._directory}/{LEADER_EPOCHS}"
        with suppress(CorruptCheckpoint):
            if epochs := checkpoints.load(self._files, path, checkpoints.decode_leader_epochs):
                expected.has_right_epoch = lambda header: (
                    header.partition_leader_epoch <= epochs[-1][0]
                    or header.base_offset >= confirmed.recovery_point
                )
        segments = list_segments(self._files, self._directory, expected)
        start_offset = confirmed.log_start_offset
        return [each for each in segments[:-1] if each.next_offset > start_offset] + segments[-1:]

    def _find_changed(self) -> list[CorruptLog]:
        """Return the compacted segments whose batches are valid, but not the known ones."""
        changed: list[CorruptLog] = []
        known = dict(self._confirmed.fingerprints)
        for segment in self._segments if self._damage is None else ():
            if segment.base_offset in known:
                segment.fingerprint = known[segment.base_offset]
                headers = (header for _, header in segment.headers(segment.base_offset))
                try:
                    segment.compare_fingerprint(reduce(add_to_fingerprint, headers, 0))
                except CorruptLog as damage:
                    changed.append(damage)
                segment.rest()
        return changed

    def _find_unreadable(self) -> dict[str, str]:
        """Return the problem of each small file that cannot be used, by its path."""
        found: dict[str, str] = {}
        for name, decode in (
            (LEADER_EPOCHS, checkpoints.decode_leader_epochs),
            (PARTITION_METADATA, self._check_topic_id),
        ):
            path = f"{self._directory}/{name}"
            try:
                checkpoints.load(self._files, path, decode)
            except CorruptCheckpoint as error:
                found[path] = str(error)
        return found

    def _check_topic_id(self, data: bytes) -> None:
        if self._confirmed.topic_id not in (checkpoints.decode_partition_metadata(data), b""):
            raise CorruptCheckpoint("the topic id in it has changed")

    def _describe(self, damage: Damage) -> Finding:
        """Return the finding for damaged records, with the number of bytes after the damage."""
        size_bytes = bytes_after(self._segments, damage)
        remedy = (
            f"move {size_bytes} bytes to .cut files, so that the log ends at offset {damage.offset}"
        )
        return Finding(damage.error.path, str(damage.error), remedy)

    def _set_aside(self, path: str) -> str:
        kept = free_path(self._files, f"{path}.cut")
        self._files.rename(path, kept)
        self._files.fsync_directory(os.path.dirname(path))
        return kept


def _describe_hole(path: str, hole: Hole) -> Finding:
    remedy = f"skip {hole}" if hole.end_offset > hole.start_offset else "remove these bytes"
    return Finding(path, str(hole.error(path)), f"{remedy}; all later records stay")
