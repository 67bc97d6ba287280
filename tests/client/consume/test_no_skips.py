"""A group with "latest" gets each record from its start on, in spite of joins and crashes."""

import asyncio

import pytest

from minikafka import NewTopic

from ...sim.quiet import quiet as quiet
from ...support import effort
from .simulated_group import KINDS, METADATA_AGE_S, Member, SimulatedGroup

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("kind", KINDS)]

STEPS = 10
SUBSCRIPTIONS = {
    "names": {"topics": ["t", "t1", "t2"]},
    "pattern": {"pattern": "t[0-9]*"},
}


class SeekingMember(Member):
    """Polls, and then goes to the beginning if the group has no offsets."""

    has_sought = False

    async def prepare(self) -> None:
        while not self.consumer.positions():
            await self.consumer.getmany(100)
        await self.consumer.getmany(self.group.random.choice([0, 500]))
        for name in sorted(self.consumer.assignment()):
            if await self.consumer.committed(name) is None:
                await self.consumer.seek_to_beginning(name)
        self.has_sought = True


async def first_member(group: SimulatedGroup, **options) -> Member:
    member = Member(group, **options)
    await group.until(member.consumer.positions)
    return member


def join(group: SimulatedGroup) -> None:
    member = Member(group)
    member.dies_at_first_record = group.random.random() < 0.5
    member.dies_at_assignment = group.random.random() < 0.2


async def grow(group: SimulatedGroup) -> None:
    """Add a topic or partitions while a member watches, in a group that accepts its commits.

    This avoids the exceptions in docs/client.md. The other members may crash meanwhile.
    """
    witness = group.random.choice(group.living)
    witness.dies_at_first_record = witness.dies_at_assignment = False
    await asyncio.sleep(1)
    while (await group.admin.describe_groups(["g"]))["g"].state != "Stable":
        await asyncio.sleep(1)
    if group.subscription and len(group.topics) < 3 and group.random.random() < 0.7:
        await group.create_topic()
    else:
        await group.add_partitions(group.random.randint(1, 2))
    await asyncio.sleep(METADATA_AGE_S + 0.5)


async def random_story(group: SimulatedGroup) -> None:
    random = group.random
    group.subscription = random.choice([{}, *SUBSCRIPTIONS.values()])
    seeks = random.random() < 0.5
    first = SeekingMember(group, auto_commit_interval_ms=20_000) if seeks else Member(group)
    first.dies_at_first_record = random.random() < 0.5
    await group.until(lambda: first.has_sought if seeks else first.consumer.positions())
    if seeks:
        group.written |= {(("t", 0), 0), (("t", 1), 0)}
    for _ in range(STEPS):
        await group.write()
        await asyncio.sleep(random.choice([0.05, 0.5, 4]))
        step = random.choice(["join", "join", "crash", "add"])
        if step == "join" or not group.living:
            join(group)
        elif step == "crash":
            random.choice(group.living).kill()
        else:
            await grow(group)
    for member in group.living:
        member.dies_at_first_record = member.dies_at_assignment = False
    Member(group)
    await group.check_all_processed()


@pytest.mark.parametrize("number", range(effort.rounds("MINIKAFKA_GROUP_SEEDS", 20)))
def test_random_joins_crashes_seeks_and_new_partitions(kind, number):
    SimulatedGroup(kind, effort.seed() + number).run(random_story)


def test_added_partitions_may_go_to_a_member_that_started_after_them(kind):
    async def story(group):
        await first_member(group, metadata_max_age_ms=20_000)
        await group.add_partitions(4)
        if kind == "consumer":  # The coordinator would assign them before any member has seen them.
            await group.until(lambda: len(group.members[0].consumer.assignment()) == 6)
        Member(group)
        await group.check_all_processed()

    SimulatedGroup(kind).run(story)


def test_a_group_that_never_commits_reads_an_added_partition_once(kind):
    async def story(group):
        first = await first_member(group, enable_auto_commit=False)
        await group.add_partitions(2)
        await group.until(lambda: {(("t", 2), 0), (("t", 3), 0)} <= set(group.processed))
        second = await first_member(group, enable_auto_commit=False)
        second.kill()
        await group.until(lambda: len(first.consumer.positions()) == 4)
        await asyncio.sleep(1)
        assert sorted(group.processed) == sorted(group.written)
        assert not await group.admin.list_group_offsets("g")

    SimulatedGroup(kind).run(story)


def test_a_takeover_does_not_go_back_to_the_start_of_the_member(kind):
    async def story(group):
        never_commits = await first_member(group, enable_auto_commit=False)
        second = await first_member(group)
        await asyncio.sleep(1)
        await group.write()
        await group.check_all_processed()
        never_commits.kill()
        await group.until(lambda: len(second.consumer.positions()) == 2)
        await asyncio.sleep(1)
        assert sorted(group.processed) == sorted(group.written)

    SimulatedGroup(kind).run(story)


@pytest.mark.parametrize("way", SUBSCRIPTIONS)
@pytest.mark.parametrize(
    "options", [{}, {"enable_auto_commit": False}, {"group_id": None}], ids=str
)
def test_a_topic_that_is_created_later_is_read_from_its_first_record(kind, way, options):
    async def story(group):
        group.subscription = SUBSCRIPTIONS[way]
        await first_member(group, **options)
        await asyncio.sleep(1)
        await group.admin.create_topics([NewTopic("t1", 2)])
        for _ in range(2):
            await group.producer.send_and_wait("t1", b"0", partition=1)
        await group.until(lambda: group.processed == [(("t1", 1), 0), (("t1", 1), 1)])
        assert bool(await group.admin.list_group_offsets("g")) == (not options)

    SimulatedGroup(kind).run(story)


@pytest.mark.parametrize("added", [0, 2])
def test_a_static_member_gets_the_partitions_that_were_added_during_its_restart(kind, added):
    async def story(group):
        options = {"group_instance_id": "static", "auto_offset_reset": "earliest"}
        options["enable_auto_commit"] = True
        before = await first_member(group, **options)
        generation = before.consumer.group_metadata().generation
        before.reading.cancel()
        await before.consumer.close()
        if added:
            await group.add_partitions(added)
        after = (await first_member(group, **options)).consumer
        await group.until(lambda: len(after.positions()) == 2 + added)
        assert (after.group_metadata().generation > generation) == bool(added)

    SimulatedGroup(kind).run(story)


def test_a_pattern_dates_its_metadata_by_the_request(kind):
    async def story(group):
        group.subscription = SUBSCRIPTIONS["pattern"]
        member = await first_member(group, metadata_max_age_ms=20_000)
        await asyncio.sleep(1)
        await group.create_topic()
        await asyncio.sleep(1)
        member.consumer._running._update_topics()  # As after any change of a connection.
        await group.check_all_processed()

    SimulatedGroup(kind).run(story)
