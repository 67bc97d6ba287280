"""Damaged logs, and the replicas from which they can be repaired."""

from minikafka.broker.log.files import CorruptLog
from minikafka.broker.log.log import LogOptions
from minikafka.broker.log.recovery import Confirmed
from minikafka.broker.log.scan import NO_GAPS
from minikafka.broker.log.steps import run_through
from minikafka.broker.log.unloaded import UnloadedLog
from minikafka.broker.repair.copies import LOADED
from minikafka.broker.repair.damaged_log import DamagedLog
from minikafka.protocol.batch import read_header
from minikafka.protocol.control import Batches
from minikafka.protocol.primitives import NO_EPOCH
from minikafka.protocol.records import Record, build_batch

from ...sim.disk import SimulatedDisk
from ...sim.files import SimulatedFiles

DIRECTORY = "/orders-0"
PATH = f"{DIRECTORY}/{0:020d}.log"


def batch(offset: int, epoch: int, count: int = 1) -> bytes:
    records = [Record(0, 1, None, b"value %d" % offset)] * count
    return bytes(build_batch(records, base_offset=offset, leader_epoch=epoch))


def batches(epochs: str) -> list[bytes]:
    """Return a log that has a batch for each digit, with that leader epoch."""
    return [batch(offset, int(epoch)) for offset, epoch in enumerate(epochs)]


def source(log: list[bytes], standing: int = LOADED, high_watermark: int = 0):
    async def ask(offset: int, max_bytes: int) -> Batches:
        data = b"".join(each for each in log if read_header(each).next_offset > offset)
        end_offset = read_header(log[-1]).next_offset
        return Batches(data, offset, 0, 0, high_watermark, end_offset, standing)

    return ask


def damaged_log(epochs: str, *sources, damage: str = "zeros", table: str = "") -> DamagedLog:
    """Return an unloaded log, whose batch 1 is damaged; `table` has the saved epochs."""
    files, own = SimulatedFiles(SimulatedDisk(), is_instant=True), batches(epochs)
    own[1] = {"zeros": bytes(len(own[1])), "bit": own[1][:-1] + b"\1", "none": own[1]}[damage]
    files.make_directory(DIRECTORY)
    files.write_atomically(PATH, b"".join(own))
    unloaded = UnloadedLog(files, DIRECTORY, Confirmed(len(own), gaps=NO_GAPS), 0)
    unloaded.saved_epoch_at = lambda offset: int(table[offset]) if table else NO_EPOCH
    run_through(unloaded.open(LogOptions(), CorruptLog(PATH, 0, "damaged"), lambda _: None))
    return DamagedLog(
        files=files,
        log=unloaded.log,
        sources=[*sources],
        epoch_at=unloaded.epoch_at,
        unloaded=unloaded,
    )


def starts_at(offset: int, standing: int = LOADED, end_offset: int = 100) -> Batches:
    return Batches(b"", offset, offset, 0, end_offset, end_offset, standing)
