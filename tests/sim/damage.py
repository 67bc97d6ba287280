"""The ways in which a disk damages one file, by name.

    bit-…        one bit is flipped, in a field that the format of the file determines
    cut-within   the file ends within a batch, an entry or a line
    cut-between  it ends between two of them, so that the rest is well-formed
    missing      the file is gone
    older        it has an earlier content: the disk has lost writes
    unreadable   reads fail with EIO

Most flipped bits are low ones, because the result is then a plausible number.
"""

import re
from itertools import accumulate
from posixpath import basename, splitext
from random import Random

from minikafka.protocol.records import iterate_batches

from .disk import SimulatedDisk

BATCH_BITS = {
    "bit-value": (False, -2, 0x01),
    "bit-offset": (False, 6, 0x02),
    "bit-length": (False, 11, 0x01),
    "bit-epoch": (False, 15, 0x01),
    "bit-last-offset": (True, 7, 0x01),
    "bit-last-epoch": (True, 15, 0x40),
}
"""Whether the bit is in the last batch or in the middle one, its byte there, and its mask."""
ENTRIES = {".index": (8, 3), ".timeindex": (12, 7), ".txnindex": (34, 9)}
"""The size of an entry, and the last byte of its key: an offset, a time or a producer id."""
_OF_ALL_FILES = ("cut-within", "cut-between", "missing", "older", "unreadable")
_EVIDENT = ("bit-value", "missing", "unreadable")
_SET_ASIDE = re.compile(r"\.cut$|-damaged(/|$)")


def damages_of(path: str) -> tuple[str, ...]:
    """Return the names of the damages for a file."""
    if path.endswith(".lock"):
        return ("missing",)  # It is empty.
    bits = BATCH_BITS if path.endswith(".log") else ("bit-middle", "bit-end")
    return (*bits, *_OF_ALL_FILES)


def draw_damage(disk: SimulatedDisk, random: Random, *, is_running: bool) -> tuple[str, str]:
    """Return a random file and a damage of it, for a node whose clients go on reading.

    Half of the files are segments. Those of a running node get only evident damage, because a
    batch can move unnoticed within a gap of compaction. See also `tests/damage/seeds.py`.
    """
    paths = [path for path, content in disk.tree().items() if content and _may_draw(path)]
    if random.random() < 0.5:
        paths = [each for each in paths if each.endswith(".log")]
    path = random.choice(paths)
    is_served = is_running and path.endswith((".log", *ENTRIES))
    return path, random.choice(
        [each for each in damages_of(path) if not is_served or each in _EVIDENT]
    )


def _may_draw(path: str) -> bool:
    """Leave out the identity, without which a node may stay down, and files that are set aside."""
    return basename(path) != "meta.properties" and not _SET_ASIDE.search(path)


def damage_file(disk: SimulatedDisk, path: str, damage: str, older: bytes = b"") -> None:
    """Damage a file that is not empty; `older` is an earlier content."""
    if damage == "missing":
        disk.lose(path)
    elif damage == "unreadable":
        disk.make_unreadable(path)
    else:
        content = disk.tree()[path] or b""
        disk.overwrite(path, older if damage == "older" else damaged(path, content, damage))


def damaged(path: str, content: bytes, damage: str) -> bytes:
    """Return the content of a file with a flipped bit or a cut."""
    parts = _parts(path, content)
    start, end = parts[len(parts) // 2]
    match damage:
        case "cut-between":
            return content[:start]
        case "cut-within":
            return content[: (start + end) // 2]
        case "bit-middle" if entry := ENTRIES.get(splitext(path)[1]):
            return _flipped(content, start + entry[1], 0x04)
        case "bit-middle":
            return _flipped(content, (start + end) // 2, 0x01)
        case "bit-end":
            return _flipped(content, len(content.removesuffix(b"\n")) - 1, 0x01)
    is_last, byte, mask = BATCH_BITS[damage]
    start, end = parts[-1] if is_last else (start, end)
    return _flipped(content, range(start, end)[byte], mask)


def _parts(path: str, content: bytes) -> list[tuple[int, int]]:
    """Return the start and the end of each batch, entry or line."""
    ending = splitext(path)[1]
    if ending == ".log":
        sizes = [len(batch) for batch in iterate_batches(content)]
    elif ending in ENTRIES:
        sizes = [ENTRIES[ending][0]] * (len(content) // ENTRIES[ending][0])
    else:
        sizes = [len(line) for line in content.splitlines(keepends=True)]
    return [(end - size, end) for size, end in zip(sizes, accumulate(sizes), strict=True)]


def _flipped(content: bytes, position: int, mask: int) -> bytes:
    return content[:position] + bytes([content[position] ^ mask]) + content[position + 1 :]
