"""The permissions that each command needs, for the remedy in the error of a denial.

Some commands learn their resources only from the cluster, such as the topics of a group. They name
a more precise remedy at that point: see `client/administration/remedy.py`.
"""

import os
from collections.abc import Callable, Iterable
from types import SimpleNamespace
from typing import Any, Final

import click

from ..protocol.acl_command import Grant, grant
from ..protocol.topic_names import SCHEMAS_TOPIC

BENCH_TOPIC: Final = "minikafka-bench"
TO_CHANGE_SCHEMAS: Final = "read write create describe-configs"

type Needs = Callable[[Any], Iterable[Grant]]
"""Returns the grants for a command's arguments, which are the attributes of its argument."""


def needed_by(context: click.Context) -> list[Grant]:
    """Return the grants that the running command needs; none if they are unknown."""
    needs = NEEDS.get(context.command_path.partition(" ")[2])
    return [] if needs is None else list(needs(SimpleNamespace(**context.params)))


def allow(operations: str, **resources: Any) -> Grant:
    """Return a grant of operations, such as "read write"; an empty one without any resource."""
    named = grant(**resources)
    return [*grant(operation=operations.split()), *named] if named else []


def _on_cluster(operations: str) -> Grant:
    return [*grant(operation=operations.split()), "--cluster"]


def _of_cluster(operations: str) -> Needs:
    return lambda _: [_on_cluster(operations)]


def _produce(given: Any) -> Iterable[Grant]:
    yield grant("producer", topic=given.topic)
    if schemas := [each for each in (given.key_schema, given.value_schema) if each]:
        is_registering = any(os.path.isfile(each) for each in map(str, schemas))
        yield allow(TO_CHANGE_SCHEMAS if is_registering else "read", topic=SCHEMAS_TOPIC)


def _consume(given: Any) -> Iterable[Grant]:
    yield allow("read", topic=given.topics, group=given.group)
    if given.decode:
        yield allow("read", topic=SCHEMAS_TOPIC)


def _alter_topic(given: Any) -> Iterable[Grant]:
    if given.partitions is not None:
        yield allow(
            "alter" if given.allows_moved_keys else "alter describe-configs", topic=given.name
        )
    if given.pairs or given.deleted:
        yield allow("alter-configs", topic=given.name)


def _reassign(given: Any) -> Iterable[Grant]:
    yield _on_cluster("alter" if given.throttle is None else "alter alter-configs")
    yield allow("describe", topic=given.names)


def _reset_offsets(given: Any) -> Iterable[Grant]:
    topics = [each.partition(":")[0] for each in given.topics]
    yield allow("describe" if given.dry_run else "read", topic=topics, group=given.name)


def _configure_group(given: Any) -> Iterable[Grant]:
    is_changing = given.pairs or given.deleted
    yield allow("alter-configs" if is_changing else "describe-configs", group=given.name)


def _configure_broker(given: Any) -> Iterable[Grant]:
    yield _on_cluster("alter-configs" if given.pairs or given.deleted else "describe-configs")


def _bench(operations: str) -> Needs:
    """The command creates, fills and deletes its default topic."""
    return lambda given: [
        allow(
            "create write read delete" if given.topic == BENCH_TOPIC else operations,
            topic=given.topic,
        )
    ]


NEEDS: Final[dict[str, Needs]] = {
    "produce": _produce,
    "consume": _consume,
    "topic create": lambda given: [allow("create", topic=given.name)],
    "topic describe": lambda given: [allow("describe describe-configs", topic=given.names)],
    "topic alter": _alter_topic,
    "topic delete": lambda given: [allow("delete", topic=given.names)],
    "topic delete-records": lambda given: [allow("delete", topic=given.name)],
    "topic elect": lambda given: [_on_cluster("alter"), allow("describe", topic=given.names)],
    "topic reassign": _reassign,
    "group describe": lambda given: [allow("describe", group=given.names)],
    "group reset-offsets": _reset_offsets,
    "group config": _configure_group,
    "group delete": lambda given: [allow("delete", group=given.names)],
    "transaction describe": lambda given: [
        allow("describe", transactional_id=given.transactional_ids)
    ],
    "transaction find-hanging": lambda given: [allow("read", topic=given.topics)],
    "transaction abort": lambda given: [_on_cluster("alter"), allow("read", topic=given.topic)],
    "config broker": _configure_broker,
    "remove-broker": _of_cluster("alter"),
    "cluster-info": _of_cluster("describe"),
    "events": _of_cluster("describe"),
    "user list": _of_cluster("describe"),
    "user add": _of_cluster("alter"),
    "user delete": _of_cluster("alter"),
    "acl list": _of_cluster("describe"),
    "acl add": _of_cluster("alter"),
    "acl delete": _of_cluster("alter"),
    "bench produce": _bench("create write"),
    "bench consume": _bench("read"),
    "bench latency": _bench("create write read"),
    "registry": lambda _: [allow(TO_CHANGE_SCHEMAS, topic=SCHEMAS_TOPIC)],
}
