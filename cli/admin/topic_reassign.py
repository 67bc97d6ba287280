"""`minikafka topic reassign`: spreads partitions evenly over brokers, and shows the progress.

    describe -> plan_reassignment -> start -> poll until done -> elect preferred leaders

The plan counts a partition that is already moving as moved, so the command can be repeated. The
cluster finishes a reassignment without the command. The throttle ends with the command, because a
forgotten one would slow down all later reassignments.
"""

import asyncio
from collections import Counter, deque
from collections.abc import AsyncGenerator, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Final

import click

from ...client.admin import AdminClient, ElectionType, PartitionReassignment, TopicInfo
from ...client.administration.configs import (
    AlterConfigOperation,
    ConfigChange,
    ConfigResource,
    ConfigSource,
)
from ...client.administration.remedy import Remedy, naming
from ...client.administration.side_topics import USUAL_REPLICAS
from ...client.errors import KafkaError
from ...protocol.topic_partition import TopicPartition
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from ..permissions import allow
from ..terminal import completion
from ..terminal.progress_reporter import ProgressReporter, progress_reporter
from ..terminal.table import show

POLL_S: Final = 0.5
THROTTLED_RATE: Final = "follower.replication.throttled.rate"
MIN_INSYNC_REPLICAS: Final = "min.insync.replicas"
type Assignment = Mapping[TopicPartition, Sequence[int]]
"""The replicas of partitions, the preferred leader first."""


@click.command()
@click.argument("names", nargs=-1, shell_complete=completion.topics)
@click.option("--all", "every", is_flag=True, help="Reassign all topics, including internal ones.")
@click.option("--brokers", metavar="ID,…", help="Target brokers; default: all available ones.")
@click.option(
    "--min-replicas",
    metavar="N",
    type=click.IntRange(1),
    default=1,
    help="Add replicas to partitions that have fewer than N. From 3 on, also set "
    "min.insync.replicas=2 after the move, unless the topic or the broker sets that config.",
)
@click.option("--dry-run", is_flag=True, help="Show the plan without moving anything.")
@click.option("--cancel", is_flag=True, help="Cancel running reassignments.")
@click.option("--no-wait", is_flag=True, help="Do not wait until the partitions have moved.")
@click.option(
    "--throttle",
    metavar="BYTES",
    type=click.IntRange(1),
    help="Maximum bytes per second that each broker may fetch for the move. Apache Kafka needs "
    "version 3.9 or later, and follower.replication.throttled.replicas=* for each topic.",
)
@command.output_option
@command.cluster_options
def reassign(
    names: tuple[str, ...],
    every: bool,
    brokers: str | None,
    min_replicas: int,
    dry_run: bool,
    cancel: bool,
    no_wait: bool,
    throttle: int | None,
    output: str,
    bootstrap: Bootstrap,
) -> None:
    """Spread partitions evenly over brokers.

    The plan moves as few replicas as possible, and clients can continue. At the end each partition
    gets its preferred leader. Ctrl-C ends the command and its throttle, but not the reassignment.
    To remove all partitions from a broker, name the other brokers.

    \b
    Examples:
      minikafka topic reassign --all --brokers 1,2,3,4
      minikafka topic reassign orders payments --brokers 1,2,3 --dry-run
      minikafka topic reassign --all --min-replicas 3
      minikafka topic reassign --all --throttle 10000000
      minikafka topic reassign --all --cancel
    """
    if bool(names) == every:
        raise click.UsageError("name the topics to reassign, or use --all, but not both")
    if throttle and no_wait:
        raise click.UsageError("--throttle needs the command to keep running: drop --no-wait")
    chosen = None if every else names
    if cancel:
        cancelled = command.run(_cancel(bootstrap, chosen))
        if output == "table" and not cancelled:
            click.echo("found no reassignment to cancel")
            return
        rows = [(*partition, True) for partition in cancelled]
        show(output, ("topic", "partition", "cancelled"), rows)
        return
    before, plan = command.run(_plan(bootstrap, chosen, _parse_ids(brokers), min_replicas))
    if dry_run or output == "json":
        rows = [(*each, list(before[each]), list(replicas)) for each, replicas in plan.items()]
        show(output, ("topic", "partition", "replicas", "new_replicas"), rows)
    if output == "table" and not plan:
        click.echo("the partitions are already spread evenly")
    if dry_run:
        return
    with progress_reporter() as reporter:
        shown = reporter if output == "table" else None

        async def carry_out() -> None:
            if plan:
                await _move(bootstrap, plan, shown, throttle, is_waiting=not no_wait)
            if min_replicas < USUAL_REPLICAS or not before:
                return
            if no_wait:
                click.echo(f"to set {MIN_INSYNC_REPLICAS}, repeat this without --no-wait", err=True)
            else:
                await _require_two_copies(bootstrap, list(before), shown)

        command.run_until_terminated(carry_out())


def _parse_ids(text: str | None) -> list[int] | None:
    if text is None:
        return None
    parts = [part.strip() for part in text.split(",")]
    if not all(part.isdecimal() for part in parts):
        raise click.BadParameter(f"--brokers is a list of ids such as 1,2,3, not {text!r}")
    return [int(part) for part in parts]


async def _plan(
    bootstrap: Bootstrap,
    names: Sequence[str] | None,
    brokers: Sequence[int] | None,
    min_replicas: int,
) -> tuple[Assignment, Assignment]:
    """Return the current assignment, and the new replicas of the partitions to move."""
    async with await command.connect_admin(bootstrap) as admin:
        alive = [broker.id for broker in (await admin.describe_cluster()).brokers]
        moving = await admin.list_partition_reassignments()
        topics = await admin.describe_topics(names)
    if unknown := set(brokers or ()) - set(alive):
        ids = ", ".join(map(str, sorted(unknown)))
        raise Failure(
            f"unavailable brokers: {ids}; available brokers: {', '.join(map(str, alive))}"
        )
    current = current_assignment(topics, moving)
    try:
        return current, plan_reassignment(current, brokers or alive, min_replicas)
    except NoSuchPlan as error:
        raise Failure(str(error)) from error


def current_assignment(
    topics: Sequence[TopicInfo], moving: Mapping[TopicPartition, PartitionReassignment]
) -> Assignment:
    """Return the replicas of each partition; of a moving one, its new replicas."""
    current: dict[TopicPartition, list[int]] = {}
    for topic in topics:
        for each in topic.partitions:
            name = TopicPartition(topic.name, each.index)
            if name in moving:  # The broker that describes the topic may not know it yet.
                move = moving[name]
                current[name] = [id_ for id_ in move.replicas if id_ not in move.removing_replicas]
            else:
                current[name] = list(each.replicas)
    return current


async def _move(
    bootstrap: Bootstrap,
    plan: Assignment,
    reporter: ProgressReporter | None,
    throttle: int | None,
    *,
    is_waiting: bool,
) -> None:
    async with await command.connect_admin(bootstrap) as admin:
        async with _throttled(admin, throttle):
            await admin.alter_partition_reassignments(plan)
            if reporter is not None:
                reporter.say(f"moving {len(plan)} partitions")
            if not is_waiting:
                return
            await _wait_until_moved(admin, list(plan), reporter)
        if reporter is not None:
            reporter.progress("partitions moved", len(plan), len(plan))
        try:
            await admin.elect_leaders(ElectionType.PREFERRED, list(plan))
        except KafkaError as error:
            raise Failure(
                f"all partitions were moved, but a preferred leader was not elected: {error}; "
                "try again with `minikafka topic elect`"
            ) from error
        if reporter is not None:
            reporter.say(f"moved {len(plan)} partitions")


async def _wait_until_moved(
    admin: AdminClient, partitions: list[TopicPartition], reporter: ProgressReporter | None
) -> None:
    while left := await admin.list_partition_reassignments(partitions):
        if reporter is not None:
            reporter.progress("partitions moved", len(partitions) - len(left), len(partitions))
        await asyncio.sleep(POLL_S)


async def _require_two_copies(
    bootstrap: Bootstrap, partitions: list[TopicPartition], reporter: ProgressReporter | None
) -> None:
    """Give topics the min.insync.replicas of a new topic with three replicas, if they have none.

    That would stop writes while only one replica is in sync, so earlier moves must end first.
    """
    async with await command.connect_admin(bootstrap) as admin:
        await _wait_until_moved(admin, partitions, reporter)
        topics = sorted({ConfigResource.topic(each.topic) for each in partitions})
        remedy = Remedy(
            admin.connector, allow("alter-configs", topic=[each.name for each in topics])
        )
        with naming(remedy):
            configs = await admin.describe_configs(topics)
        if unset := [each for each in topics if configs[each][MIN_INSYNC_REPLICAS].is_default]:
            change = ConfigChange(MIN_INSYNC_REPLICAS, "2")
            with naming(remedy):
                await admin.incremental_alter_configs({each: [change] for each in unset})
            if reporter is not None:
                names = ", ".join(each.name for each in unset)
                reporter.say(f"set {MIN_INSYNC_REPLICAS}=2 for {names}")


@asynccontextmanager
async def _throttled(admin: AdminClient, rate: int | None) -> AsyncGenerator[None]:
    """Limit how fast each broker fetches new replicas, and then restore the earlier limit."""
    if rate is None:
        yield
        return
    brokers = ConfigResource.all_brokers()
    found = (await admin.describe_configs([brokers]))[brokers].get(THROTTLED_RATE)
    restore = ConfigChange(THROTTLED_RATE, None, AlterConfigOperation.DELETE)
    if found is not None and found.source == ConfigSource.DYNAMIC_DEFAULT_BROKER_CONFIG:
        restore = ConfigChange(THROTTLED_RATE, found.value)
    await admin.incremental_alter_configs({brokers: [ConfigChange(THROTTLED_RATE, str(rate))]})
    try:
        yield
    finally:
        await admin.incremental_alter_configs({brokers: [restore]})


async def _cancel(bootstrap: Bootstrap, names: Sequence[str] | None) -> list[TopicPartition]:
    async with await command.connect_admin(bootstrap) as admin:
        moving = await admin.list_partition_reassignments()
        chosen = [each for each in moving if names is None or each.topic in names]
        if chosen:
            await admin.alter_partition_reassignments(dict.fromkeys(chosen, None))
    return chosen


class NoSuchPlan(ValueError):
    """A partition has more replicas than there are brokers; the message is for the user."""


def plan_reassignment(
    current: Assignment, brokers: Iterable[int], min_replicas: int = 1
) -> dict[TopicPartition, list[int]]:
    """Return the new replicas of each partition that changes, the preferred leader first.

    A partition with fewer than `min_replicas` gets more. Raises NoSuchPlan if a partition would
    have more replicas than there are brokers.
    """
    plan = _Plan(current, sorted(set(brokers)))
    plan.replace_removed_brokers()
    plan.add_replicas(min_replicas)
    plan.balance_replicas()
    plan.balance_leaders()
    return {each: new for each, new in plan.replicas.items() if new != list(current[each])}


class _Plan:
    """The assignment while it is changed, and the number of replicas on each broker."""

    def __init__(self, current: Assignment, brokers: list[int]) -> None:
        for (topic, index), replicas in current.items():
            if len(replicas) > len(brokers):
                raise NoSuchPlan(
                    f"{topic}-{index} has {len(replicas)} replicas, but only {len(brokers)} "
                    "brokers can be used: each replica needs a broker of its own"
                )
        self.brokers = brokers
        self.replicas = {each: list(current[each]) for each in sorted(current)}
        self.load = Counter(dict.fromkeys(brokers, 0))
        self.topic_load: Counter[tuple[str, int]] = Counter()
        for partition, replicas in self.replicas.items():
            for broker in replicas:
                self._count(partition, broker, 1)

    def replace_removed_brokers(self) -> None:
        """Replace the replicas on brokers that are not in use any more."""
        for partition, replicas in self.replicas.items():
            for broker in [each for each in replicas if each not in self.brokers]:
                self._move(partition, broker, self._emptiest_for(partition))

    def add_replicas(self, count: int) -> None:
        """Give each partition at least `count` replicas."""
        if count > len(self.brokers):
            raise NoSuchPlan(
                f"{count} replicas need {count} brokers, but only {len(self.brokers)} can be used"
            )
        for partition, replicas in self.replicas.items():
            while len(replicas) < count:
                replicas.append(self._emptiest_for(partition))
                self._count(partition, replicas[-1], 1)

    def _emptiest_for(self, partition: TopicPartition) -> int:
        free = [each for each in self.brokers if each not in self.replicas[partition]]
        return min(free, key=lambda each: (self.load[each], self.topic_load[partition.topic, each]))

    def balance_replicas(self) -> None:
        """Move replicas from the fullest to the emptiest broker until they are balanced."""
        while True:
            most = max(self.brokers, key=lambda each: self.load[each])
            fewest = min(self.brokers, key=lambda each: self.load[each])
            if self.load[most] - self.load[fewest] <= 1:
                return
            movable = [
                each
                for each, replicas in self.replicas.items()
                if most in replicas and fewest not in replicas
            ]
            # Choose the topic that is distributed most unevenly over the two brokers.
            partition = max(
                movable,
                key=lambda each: (
                    self.topic_load[each.topic, most] - self.topic_load[each.topic, fewest]
                ),
            )
            self._move(partition, most, fewest)

    def balance_leaders(self) -> None:
        """Reorder replicas so that each broker leads about as many partitions as the others."""
        led = Counter(dict.fromkeys(self.brokers, 0))
        led.update(replicas[0] for replicas in self.replicas.values() if replicas)
        while True:
            fullest_first = sorted(self.brokers, key=lambda each: -led[each])
            paths = (self._path_to_lower(each, led) for each in fullest_first)
            path = next(filter(None, paths), None)
            if path is None:
                return
            for partition, successor in path:
                replicas = self.replicas[partition]
                led[replicas[0]] -= 1
                led[successor] += 1
                replicas.remove(successor)
                replicas.insert(0, successor)

    def _path_to_lower(self, start: int, led: Counter[int]) -> list[tuple[TopicPartition, int]]:
        """Return the shortest list of new leaders that moves one lead away from `start`.

        It ends at a broker that leads at least two partitions fewer; without such a broker it is
        empty.
        """
        paths: dict[int, list[tuple[TopicPartition, int]]] = {start: []}
        queue = deque([start])
        while queue:
            broker = queue.popleft()
            if led[broker] <= led[start] - 2:
                return paths[broker]
            for partition, replicas in self.replicas.items():
                if replicas and replicas[0] == broker:
                    for successor in replicas[1:]:
                        if successor not in paths:
                            paths[successor] = [*paths[broker], (partition, successor)]
                            queue.append(successor)
        return []

    def _move(self, partition: TopicPartition, source: int, target: int) -> None:
        replicas = self.replicas[partition]
        replicas[replicas.index(source)] = target
        self._count(partition, source, -1)
        self._count(partition, target, 1)

    def _count(self, partition: TopicPartition, broker: int, number: int) -> None:
        self.load[broker] += number
        self.topic_load[partition.topic, broker] += number
