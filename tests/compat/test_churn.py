"""Groups of several clients under churn: no record is lost, no partition owned twice.

Members are processes (group_worker) that are killed, paused for longer than their session, told to
leave and added, while records flow. What is judged is said in `ownership`. Each round prints a line
of figures. In the suite it is one round of 6,000 records for two variants; `make churn` makes 20
(MINIKAFKA_ROUNDS) of 100,000 (MINIKAFKA_CHURN) for all, with longer sessions and three times the
churn. MINIKAFKA_VARIANTS=consumer,migration selects variants. MINIKAFKA_SEED repeats the choices of
an earlier run.
"""

import os
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

import pytest

from minikafka import TopicPartition
from minikafka.sync import AdminClient
from minikafka.testing.broker import Broker

from ..support import effort
from ..support.adapters.minikafka_client import MinikafkaClient
from .churn import Churn, Flow
from .group_worker import COOPERATIVE, EAGER, HEARTBEAT_MS, KINDS, NEW_KINDS
from .ownership import Finding
from .team import PARTITIONS, SESSION_MS, Team, team

pytestmark = pytest.mark.heavy

RECORDS = int(os.environ.get("MINIKAFKA_CHURN", "6000"))
ROUNDS = int(os.environ.get("MINIKAFKA_ROUNDS", "1"))
SEED = effort.seed()
IS_LONG = RECORDS > 20_000
SHORT_SESSION_MS = 3_000
DEADLINE_S = 60.0 + RECORDS / 500

type Disturbance = Callable[[Churn], None]


@dataclass(frozen=True, slots=True)
class Variant:
    """A way to be a group."""

    name: str
    kinds: Sequence[str]
    strategy: str
    is_static: bool
    disturbances: Sequence[Disturbance]
    is_in_suite: bool = True


FAULTS = (Churn.fell_some_and_wake_them, Churn.let_one_leave)
MIGRATION = (Churn.upgrade_two, *FAULTS, Churn.downgrade_all)
COOPERATIVE_KINDS = ("confluent", "minikafka", "kafka-python", "minikafka")
VARIANTS = (
    Variant("mixed", tuple(KINDS), EAGER, False, FAULTS),
    Variant(
        "static",
        tuple(KINDS),
        EAGER,
        True,
        (Churn.replace_one_in_its_session, Churn.fence_one, Churn.fell_some_and_wake_them),
        is_in_suite=False,
    ),
    Variant("cooperative", COOPERATIVE_KINDS, COOPERATIVE, False, FAULTS, is_in_suite=False),
    Variant("consumer", tuple(NEW_KINDS) * 2, "", False, FAULTS, is_in_suite=False),
    Variant(
        "consumer-static",
        tuple(NEW_KINDS) * 2,
        "",
        True,
        (Churn.restart_one, Churn.outlast_some),
        is_in_suite=False,
    ),
    Variant("migration", COOPERATIVE_KINDS, COOPERATIVE, False, MIGRATION),
    Variant("migration-eager", tuple(KINDS), EAGER, False, MIGRATION, is_in_suite=False),
)


def chosen_variants() -> Sequence[object]:
    """Return the variants of this run; raises KeyError for an unknown name."""
    known = {each.name: each for each in VARIANTS}
    if names := os.environ.get("MINIKAFKA_VARIANTS"):
        return [known[name] for name in names.split(",")]
    in_suite = [each for each in VARIANTS if each.is_in_suite or IS_LONG]
    return effort.variants(in_suite, known["migration"])


class Figures(NamedTuple):
    """What happened in a round, or in several."""

    records: int
    members: int
    kills: int
    pauses: int
    assignments: int
    refused_commits: int
    lost: int
    doubly_owned: int
    seconds: float

    def __str__(self) -> str:
        """One line."""
        return (
            f"{self.records:9,} records, {self.members:3} members, {self.kills:3} kills, "
            f"{self.pauses:3} pauses, {self.assignments:4} assignments, "
            f"{self.refused_commits:3} commits refused, {self.lost} lost, "
            f"{self.doubly_owned} doubly owned, {self.seconds:6.1f} s"
        )


@pytest.fixture(scope="module")
def rounds() -> Iterator[dict[str, list[Figures]]]:
    """The figures of each variant's rounds; their sums are printed in the end."""
    told: dict[str, list[Figures]] = {}
    yield told
    print()
    for variant, figures in told.items():
        total = Figures(*map(sum, zip(*figures, strict=True)))
        print(f"{len(figures):5} rounds {variant:15} {total}", flush=True)


@pytest.fixture
def session_ms(variant: Variant) -> int:
    """A static member has to be back within its session, on a busy machine too."""
    return SESSION_MS if IS_LONG or variant.is_static else SHORT_SESSION_MS


@pytest.fixture
def node(session_ms: int) -> Iterator[Broker]:
    """A node that takes short sessions, and sets them for the consumer protocol."""
    options = {
        "group.min.session.timeout.ms": session_ms,
        "group.consumer.min.session.timeout.ms": session_ms,
        "group.consumer.session.timeout.ms": session_ms,
        "group.consumer.min.heartbeat.interval.ms": HEARTBEAT_MS,
        "group.consumer.heartbeat.interval.ms": HEARTBEAT_MS,
    }
    with Broker(*(f"-c{name}={value}" for name, value in options.items())) as node:
        yield node


@pytest.mark.parametrize("variant", chosen_variants(), ids=lambda each: each.name)
@pytest.mark.parametrize("number", range(1, ROUNDS + 1))
def test_a_group_under_churn_loses_nothing_and_owns_nothing_twice(
    number, variant, node, session_ms, topic, tmp_path, rounds
):
    create_topic_with_offsets(node.bootstrap_servers, topic)
    with (
        team(node.bootstrap_servers, topic, DEADLINE_S, variant.strategy, session_ms) as made,
        Flow(node.bootstrap_servers, topic, RECORDS) as flow,
    ):
        began_s = time.monotonic()
        try:
            run(variant, made, Random(f"{SEED} {number}"), flow)
            findings = made.findings()
            figures = figures_of(made, findings, time.monotonic() - began_s)
            rounds.setdefault(variant.name, []).append(figures)
            print(f"\n   round {number:2} {variant.name:15} {figures}", end=" ", flush=True)
            assert not figures.lost
            assert not findings, findings[:10]
        except AssertionError:
            story = tmp_path / "story.jsonl"
            made.write_story(story)
            print(f"\n   round {number:2} {variant.name:15} failed, seed {SEED}: see {story}")
            raise


def create_topic_with_offsets(bootstrap: str, topic: str) -> None:
    """Create the topic, and commit offset 0 of each partition for the group of the same name.

    Without a committed offset, librdkafka 2.16 asks the broker where the partition begins. If it
    loses the partition before the response, for example because the process is suspended, it
    fetches the partition nevertheless. When it gets the partition back, it may deliver these old
    records before it continues at the committed offset. The same happens with Apache Kafka's
    broker. With a committed offset, librdkafka does not ask, and the test can reject every record
    that a member reads again.
    """
    MinikafkaClient(bootstrap).create_topic(topic, PARTITIONS)
    with AdminClient(bootstrap_servers=bootstrap) as admin:
        admin.alter_group_offsets(
            topic, {TopicPartition(topic, partition): 0 for partition in range(PARTITIONS)}
        )


def figures_of(made: Team, findings: Sequence[Finding], seconds: float) -> Figures:
    """Of one round."""
    read = len(made.values())
    return Figures(
        records=read,
        members=len(made.workers),
        kills=made.count("killed"),
        pauses=made.count("paused"),
        assignments=made.count("assigned"),
        refused_commits=made.count("refused"),
        lost=RECORDS - read,
        doubly_owned=len(findings),
        seconds=seconds,
    )


def run(variant: Variant, made: Team, random: Random, flow: Flow) -> None:
    """All that the variant does to its group, in the long form three times."""
    names = [[f"member-{index}"] if variant.is_static else [] for index in range(4)]
    members = [made.add(kind, *name) for kind, name in zip(variant.kinds, names, strict=True)]
    churn = Churn(made, members, random)
    for disturb in variant.disturbances * (3 if IS_LONG else 1):
        disturb(churn)
    churn.settle()
    flow.finish()
    made.wait(lambda: len(made.values()) == RECORDS, "every record is consumed")
