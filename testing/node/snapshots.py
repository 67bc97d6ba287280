"""Reset, snapshots and restore of a tested broker.

    reset      delete all topics, also `__consumer_offsets`, the dynamic options, users and ACLs
    snapshot   copy the logs, and describe the topics in `snapshot.json`
    restore    reset, then create the topics again with their ids, from the copied logs

All changes go through the controller, so that clients see deleted and created topics as they do in
Kafka. Meanwhile the broker handles no requests, and connections stay open: no client finds a topic
missing that a restore brings back.

Clients that stay connected never see a leader epoch twice. The partitions of restored topics, and
of topics created after a reset, begin with an epoch above all earlier ones, so that consumers check
their positions as after a loss of the latest records (KIP-320). librdkafka would even ignore a new
topic if a deleted one with its name had a higher epoch. Producers may continue with any sequence
number. In a restored transaction, however, the next one must follow: later records are gone, and a
commit would hide that. A restored group has its offsets but no members: consumers join again, and
continue at these offsets. Share sessions and their locks end, so a restored share group gets all
records again that it had not finished at the snapshot.

`__transaction_state` stays, because a producer cannot continue if its transactional id is gone or
has an earlier epoch. Only a snapshot with open transactions has this topic, and replaces it.

In a cluster every node takes and restores its own part. The parent process sends `hold` to all
nodes, then the request itself, and then `release`. Only the active controller changes the topics;
`release` waits until the other nodes have applied the changes.
"""

import asyncio
import json
import os
import re
from collections.abc import AsyncGenerator, Iterator
from contextlib import asynccontextmanager
from dataclasses import asdict
from functools import cache, partial
from importlib.metadata import version
from pathlib import Path
from typing import Any, Final

from ...broker.controller.command import CommandResult
from ...broker.controller.controller import Command
from ...broker.controller.features import with_needed_format
from ...broker.coordinator.registry import TRANSACTIONS_TOPIC
from ...broker.log.offset_checkpoints import directory_name
from ...broker.metadata.image import Image
from ...broker.metadata.records import (
    BrokerConfigsChanged,
    GroupConfigsChanged,
    PartitionCreated,
    TopicCreated,
    TopicDeleted,
    decode,
)
from ...broker.raft.records import MetadataRecord, encode, from_map
from ...broker.replica.fetcher import CLIENT_ID_END
from ...protocol.errors import ErrorCode
from ..json_server import BadInput, NotFound
from . import users
from .clock import wait_for_writes, wait_until
from .node import TestedNode
from .saved_logs import DESCRIPTION, DIRECTORY, describe_offsets, save_log
from .transactions import abort_open, list_open

ID: Final = re.compile(r"\w{1,100}", re.ASCII)
OWN_OPTIONS: Final = frozenset(
    {"advertise", "controller.listen", "data.dir", "join", "listen", "log.format", "log.level"}
    | {"route", "voters", "cluster.secret.file", "sasl.first.user.file"}
    | {"ssl.keystore.location", "ssl.truststore.location"}
)
"""Options that may differ between a snapshot and the broker that restores it."""


async def hold(node: TestedNode, body: dict[str, Any]) -> None:
    """Handle no requests of clients until `release`; with `replicated`, wait for the followers."""
    node.holds += 1
    # Followers continue, because running handlers may wait for them.
    await node.server.hold_requests(lambda client_id: client_id.endswith(CLIENT_ID_END))
    if body.get("replicated"):
        led = [each for each in node.server.context.replicas.partitions.values() if each.is_leader]
        await wait_until(
            lambda: all(each.high_watermark == each.log.log_end_offset for each in led)
        )


async def release(node: TestedNode, body: dict[str, Any]) -> None:
    """Handle requests again, once the metadata log is applied up to `offset`."""
    fencing: list[asyncio.Task[object]] | None = None
    try:
        await node.server.context.controller.wait_until_applied(body.get("offset", 0))
        if node.has_restored_groups and node.holds == 1:
            node.has_restored_groups = False
            fencing = await _fence_share_states(node)
            await _remove_members(node)
    finally:
        node.holds -= 1
        if not node.holds:
            node.server.resume()
    if fencing is not None:  # Other coordinators must be able to reach this node by now.
        await asyncio.gather(*fencing)
        await wait_for_writes(node.server.context)


@asynccontextmanager
async def held(node: TestedNode, *, replicated: bool = False) -> AsyncGenerator[None]:
    """Handle no requests of clients within this context."""
    try:
        await hold(node, {"replicated": replicated})
        yield
    finally:
        await release(node, {})


async def reset(node: TestedNode, body: dict[str, Any]) -> dict[str, int]:
    """Delete all topics, groups and dynamic options, and set the clock to the real time."""
    await abort_open(node, {})
    async with held(node):
        offset = await _submit(node, partial(_delete_all, node))
        node.timers.set_ahead(0.0)
    return {"offset": offset}


async def save(node: TestedNode, body: dict[str, Any]) -> dict[str, str]:
    """Take a snapshot, and return its id; `transactions` are those open on other nodes."""
    root = Path(node.data_dir, DIRECTORY)
    name = str(body.get("id") or 1 + max(map(int, _names(node, r"\d+")), default=0))
    if not ID.fullmatch(name):
        raise BadInput(f"a snapshot id must be up to 100 letters, digits or _, not {name!r}")
    if name in _names(node):
        raise BadInput(f"there is already a snapshot {name!r}")
    async with held(node, replicated=True):
        (root / name).mkdir(parents=True)
        for partition in node.server.context.replicas.partitions.values():
            save_log(partition, f"{root}/{name}")
        has_transactions = bool(body.get("transactions") or list_open(node, {}))
        description = json.dumps(_describe(node, has_transactions))
        (root / name / DESCRIPTION).write_text(description, encoding="utf-8")
    return {"id": name}


async def restore(node: TestedNode, body: dict[str, Any], name: str) -> dict[str, int]:
    """Replace all topics, records, offsets and groups by those of a snapshot."""
    saved = _load(node, name)
    _check_origin(node, name, saved)
    await abort_open(node, {})
    node.has_restored_groups = True
    has_transactions = any(topic["name"] == TRANSACTIONS_TOPIC for topic in saved["topics"])
    async with held(node):
        await _submit(node, partial(_delete_all, node, keeps_transactions=not has_transactions))
        node.timers.set_ahead(saved["ahead_s"])
        epoch = node.server.context.controller.end_offset  # Larger than any leader epoch so far.
        records = list(_restored_records(saved, name, epoch))
        offset = await _submit(node, partial(_restore, records))
    return {"offset": offset}


def delete(node: TestedNode, body: dict[str, Any], name: str) -> None:
    """Delete a snapshot."""
    _load(node, name)
    # The broker may have a shared segment open, which `shutil` cannot always remove on Windows.
    root = f"{node.data_dir}/{DIRECTORY}/{name}"
    node.files.unlink(f"{root}/{DESCRIPTION}")
    for each in node.files.list_directory(root):
        node.files.remove_directory(f"{root}/{each}")
    if not node.files.list_directory(root):  # Windows may keep empty directories.
        node.files.remove_directory(root)


async def _submit(node: TestedNode, command: Command) -> int:
    """Change the cluster; return the end of the metadata log, or 0 if another node must do it."""
    result = await node.server.context.controller.submit(command)
    if result.error_code in (ErrorCode.NOT_CONTROLLER, ErrorCode.REQUEST_TIMED_OUT):
        return 0
    if result.error_code:
        raise BadInput(f"the controller refused the change: {result.explanation}")
    return node.server.context.controller.committed_offset


def _delete_all(
    node: TestedNode, image: Image, *, keeps_transactions: bool = True
) -> CommandResult:
    """Delete all topics, dynamic options, users and ACLs."""
    records: list[MetadataRecord] = [
        TopicDeleted(topic_id=topic_id, reset=True)
        for topic_id, name in image.topic_names.items()
        if not (keeps_transactions and name == TRANSACTIONS_TOPIC)
    ]
    for broker, texts in image.broker_configs.items():
        if texts:
            changes = dict.fromkeys(texts)
            records.append(BrokerConfigsChanged(broker=broker, changes=changes))
    for group_id, texts in image.group_configs.items():
        records.append(GroupConfigsChanged(group_id=group_id, changes=dict.fromkeys(texts)))
    return CommandResult([*records, *users.removing_records(image, node.config)])


def _restore(records: list[MetadataRecord], image: Image) -> CommandResult:
    """Return the records of a snapshot, which may be from a broker with a later storage format."""
    return with_needed_format(CommandResult(records), image)


def _restored_records(saved: dict[str, Any], name: str, epoch: int) -> Iterator[MetadataRecord]:
    """Yield the records that create the topics, options, users and ACLs of a snapshot."""
    yield from (decode(bytes.fromhex(each)) for each in saved.get("users", ()))
    for broker, changes in saved["broker_configs"].items():
        yield BrokerConfigsChanged(broker=broker, changes=changes)
    for group_id, changes in saved.get("group_configs", {}).items():
        yield GroupConfigsChanged(group_id=group_id, changes=changes)
    for topic in saved["topics"]:
        topic_id = bytes.fromhex(topic["topic_id"])
        yield TopicCreated(topic_id=topic_id, name=topic["name"], configs=topic["configs"])
        for partition in topic["partitions"]:
            epochs = {"leader_epoch": epoch, "partition_epoch": epoch}
            stored = {**partition, **epochs, "topic_id": topic_id, "snapshot": name}
            yield from_map(PartitionCreated, stored)


def _describe(node: TestedNode, has_transactions: bool) -> dict[str, Any]:
    """Return the content of `snapshot.json`."""
    image = node.server.context.controller.image
    return {
        "version": _version(),
        "options": _options(node),
        "ahead_s": node.clock.ahead_s,
        "broker_configs": image.broker_configs,
        "group_configs": image.group_configs,
        "users": [encode(each).hex() for each in users.creating_records(image, node.config)],
        "topics": [
            {
                "name": topic.name,
                "topic_id": topic.topic_id.hex(),
                "configs": topic.configs,
                "partitions": [asdict(each) for each in topic.partitions.values()],
            }
            for topic in image.topics.values()
            if has_transactions or topic.name != TRANSACTIONS_TOPIC
        ],
        "offsets": {
            directory_name(name): describe_offsets(partition)
            for name, partition in node.server.context.replicas.partitions.items()
        },
    }


@cache
def _version() -> str:
    """Return the version of minikafka."""
    return version("minikafka")


def _options(node: TestedNode) -> dict[str, str]:
    """Return the options set for this broker that belong to its snapshots."""
    texts = node.config.texts_set().items()
    return {name: text for name, text in texts if name not in OWN_OPTIONS}


def _load(node: TestedNode, name: str) -> dict[str, Any]:
    """Return the description of a snapshot; raises NotFound."""
    root = Path(node.data_dir, DIRECTORY)
    known = [each for each in _names(node) if (root / each / DESCRIPTION).exists()]
    if name not in known:
        existing = ", ".join(known) or "none"
        raise NotFound(f"unknown snapshot {name!r}; existing snapshots: {existing}")
    return json.loads((root / name / DESCRIPTION).read_bytes())


def _names(node: TestedNode, pattern: str = ".*") -> list[str]:
    """Return the ids of the snapshots that match a pattern."""
    root = Path(node.data_dir, DIRECTORY)
    names = sorted(os.listdir(root)) if root.exists() else []
    return [name for name in names if re.fullmatch(pattern, name)]


def _check_origin(node: TestedNode, name: str, saved: dict[str, Any]) -> None:
    """Refuse a snapshot of another version, or of a broker with other options."""
    taken, running = saved["version"], _version()
    if taken != running:
        raise BadInput(
            f"snapshot {name} is from minikafka {taken}, but this broker runs {running}: take a "
            "new one"
        )
    before, now = saved["options"], _options(node)
    for option in sorted(before.keys() | now.keys()):
        if before.get(option) != now.get(option):
            raise BadInput(
                f"snapshot {name} was taken with {option}={before.get(option, '(default)')}, but "
                f"this broker has {option}={now.get(option, '(default)')}: start it with the same "
                "options"
            )


async def _fence_share_states(node: TestedNode) -> list[asyncio.Task[object]]:
    """Begin to read the restored states with the new leader epochs.

    A held connection may have another node's write from before the restore, which must fail.
    """
    context = node.server.context
    coordinator = context.coordinators.share_states.running
    if coordinator is None or not node.config.is_clustered:
        return []
    await wait_until(lambda: not coordinator.is_loading())
    reads: list[asyncio.Task[object]] = [
        asyncio.create_task(coordinator.read(key, topic.partitions[key.partition].leader_epoch))
        for key, _ in coordinator.loaded_states()
        if (topic := context.controller.image.topic_by_id(key.topic_id)) is not None
    ]
    await asyncio.sleep(0)
    return reads


async def _remove_members(node: TestedNode) -> None:
    """Remove the members of the restored groups, which may no longer exist."""
    from .members import remove_members  # Imported on use, for a fast reset.

    groups = node.server.context.groups
    await wait_until(lambda: not isinstance(groups.groups(), ErrorCode))
    for state in groups.loaded_groups():
        remove_members(groups, state.group)
