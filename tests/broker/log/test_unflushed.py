"""Which files are rewritten after a failed flush. tests/sim/test_faults.py checks the effect."""

from minikafka.broker.log import unflushed
from minikafka.broker.log.files import Files
from minikafka.broker.log.offset_checkpoints import OffsetCheckpoints
from minikafka.broker.log.recovery import Confirmed

CONTENT = {
    "orders-0/00000000000000000000.log": b"confirmed",
    "orders-0/00000000000000000005.log": b"partly confirmed",
    "orders-0/00000000000000000007.log": b"not confirmed",
    "orders-0/00000000000000000007.log.tmp": b"part of an earlier copy, longer than the file",
    "orders-0/00000000000000000007.snapshot": b"producers",
    "orders-0/leader-epoch-checkpoint": b"epochs",
    "new-0/00000000000000000000.log": b"",
    "new-0.0-damaged/00000000000000000000.log": b"kept aside",
    "meta-1": b"a file, not a directory",
}
REWRITTEN = [
    "new-0/00000000000000000000.log",
    "orders-0/00000000000000000005.log",
    "orders-0/00000000000000000007.log",
    "orders-0/00000000000000000007.snapshot",
]


def test_unconfirmed_files_are_replaced_by_copies(tmp_path):
    checkpoints = OffsetCheckpoints(Files(), str(tmp_path))
    checkpoints.save_now({("orders", 0): Confirmed(recovery_point=6)}, ())
    for name, content in CONTENT.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(content)
    (links := tmp_path / "links").mkdir()  # So inode numbers are not reused.
    for number, name in enumerate(CONTENT):
        (links / str(number)).hardlink_to(tmp_path / name)
    before = {name: (tmp_path / name).stat().st_ino for name in CONTENT}
    unflushed.rewrite_unflushed(Files(), str(tmp_path), checkpoints)
    there = [name for name in CONTENT if (tmp_path / name).exists()]
    assert set(CONTENT) - set(there) == {"orders-0/00000000000000000007.log.tmp"}
    assert all((tmp_path / name).read_bytes() == CONTENT[name] for name in there)
    rewritten = [name for name in there if (tmp_path / name).stat().st_ino != before[name]]
    assert sorted(rewritten) == REWRITTEN
