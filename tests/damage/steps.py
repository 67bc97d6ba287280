"""The steps of which tests build their sequences of crashes and damage."""

import asyncio
from random import Random

from minikafka import Producer, TopicPartition
from minikafka.broker.log.files import DiskFull

from ..sim.crash import Way
from ..sim.three_nodes import ThreeNodes
from .ledger import batches_from, segments_of, stored
from .repairs import read_keys

ORDERS = TopicPartition("orders", 0)
FAULTS = {
    "bit": lambda batch: flipped(batch, 66),
    "length": lambda batch: flipped(flipped(batch, 10), 66),
    "zeros": lambda batch: bytes(len(batch)),
    "short": lambda batch: batch[:30],
    "gone": lambda batch: b"",
    "offset": lambda batch: flipped(batch, 7, 0x01),
    "epoch": lambda batch: flipped(batch, 15),
}
EPOCH_BYTE = 15
COMPACTED = {"cleanup_policy": "compact", "min_cleanable_dirty_ratio": "0.01"}


def flipped(batch, position, mask=0x40):
    return batch[:position] + bytes([batch[position] ^ mask]) + batch[position + 1 :]


def damage(disk, faults):
    """Damage the batches of a replica, given {offset: fault}. Only the end of a file can go."""
    for path, content in segments_of(disk, "orders-0").items():
        damaged, position = b"", 0
        for batch in batches_from(content):
            fault = faults.get(int.from_bytes(batch[:8]))
            assert len(damaged) == position or fault == "gone", "no disk moves bytes within a file"
            damaged += FAULTS[fault](batch) if fault else batch
            position += len(batch)
        disk.overwrite(path, damaged)


def crash(nodes, *faults_of_nodes):
    """Cut the power of the first nodes, and `damage` each of them."""
    for machine, faults in zip(nodes.machines, faults_of_nodes, strict=False):
        machine.lose_power(Way.EVERYTHING)
        damage(machine.disk, faults)


async def check_goes_on_at(nodes, offset, node_ids=(1, 2)):
    sent = await nodes.producer.send_and_wait("orders", b"value", key=b"%d" % offset)
    assert sent.offset == offset
    assert await asyncio.wait_for(read_keys(nodes, offset + 1), 60) == list(range(offset + 1))
    await nodes.until(lambda: len({stored(nodes.machine(each).disk) for each in node_ids}) == 1)


def refuse_room(rewriting, size_bytes):
    raise DiskFull("there is room for appends, but not for a second segment")


def run(test, **options):
    ThreeNodes(log_flush_offset_checkpoint_interval_ms=600_000, **options).run(test)


async def send_unreplicated(nodes, value, keys, topic="orders", *, is_one_batch=False):
    async with Producer(bootstrap_servers=nodes.bootstrap, acks=1, random=Random(1)) as producer:
        send = producer.send if is_one_batch else producer.send_and_wait
        for key in keys:
            await send(topic, value, key=b"%d" % key, timestamp_ms=nodes.now_ms)


def cut_off(nodes, node_id, *others):
    for each in others:
        nodes.loop.network.cut(nodes.machine(node_id).host, nodes.machine(each).host)


def flip_last_epoch(machine, path, mask, index=-1):
    batches = list(batches_from(machine.disk.tree()[path]))
    batches[index] = flipped(batches[index], EPOCH_BYTE, mask)
    machine.disk.overwrite(path, b"".join(batches))


def cut_files(machine):
    return [content for path, content in machine.disk.tree().items() if path.endswith(".cut")]
