"""Three clients play the scenarios of tests/compat/scenarios on three clusters.

`make scenarios` (--long) runs all combinations. Scenarios mostly wait, so those of a cluster run at
the same time, except those that kill a node.
"""

import inspect
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import NamedTuple

import pytest

from minikafka.sync import AdminClient

from ..compat.scenarios import consumer_groups, share_groups
from ..compat.scenarios.members import CONFLUENT, OURS, Client, Jvm
from ..compat.scenarios.scene import Scene, our_cluster
from ..support import effort
from .apache_kafka import missing

SCENARIOS: dict[str, Callable[[Scene], None]] = {
    name: function
    for module in (consumer_groups, share_groups)
    for name, function in inspect.getmembers(module, inspect.isfunction)
    if function.__module__ == module.__name__ and not name.startswith("_")
}
NOT_IN_CONFLUENT = {
    "a_renewed_lock_outlasts_a_later_one",
    "record_limit_divides_a_batch",
}
ONLY_ON_THREE = {"acknowledgements_survive_a_kill_of_the_coordinators"}
PAIRS_IN_SHORT_RUN = {("one", "java"), ("three", "confluent"), ("kafka", "minikafka")}
KILLS_IN_SHORT_RUN = {
    ("three", "java", "acknowledgements_survive_a_kill_of_the_leader"),
    ("three", "minikafka", "members_keep_their_partitions_when_the_coordinator_is_killed"),
}
AT_A_TIME = 8


class Case(NamedTuple):
    cluster: str
    client: str
    scenario: str

    @property
    def kills(self) -> bool:
        return "kill" in self.scenario

    @property
    def applies(self) -> bool:
        if self.client == "confluent" and self.scenario in NOT_IN_CONFLUENT:
            return False
        if self.cluster != "three" and self.scenario in ONLY_ON_THREE:
            return False
        return not (self.kills and self.cluster == "kafka" and self.client != "minikafka")

    @property
    def is_in_short_run(self) -> bool:
        if self.kills:
            return self in KILLS_IN_SHORT_RUN
        return (self.cluster, self.client) in PAIRS_IN_SHORT_RUN


def cases(cluster: str) -> list[Case]:
    every = (
        Case(cluster, client, scenario)
        for scenario in SCENARIOS
        for client in ("java", "confluent", "minikafka")
    )
    return [each for each in every if each.applies and (effort.is_long() or each.is_in_short_run)]


@pytest.fixture(scope="module")
def java() -> Iterator[Client | None]:
    if missing():
        yield None
        return
    with closing(Jvm()) as jvm:
        yield jvm.client


class OnCluster:
    """The scenarios on the fixture `nodes` of a subclass."""

    @pytest.fixture(scope="class")
    @classmethod
    def play(cls, request, nodes, java) -> Iterator[Callable[[Case], None]]:
        """Play the selected cases that kill no node; return a function that finishes any case."""
        clients = {"java": java, "confluent": CONFLUENT, "minikafka": OURS}

        def run(case: Case) -> None:
            client = clients[case.client] or pytest.skip(missing())
            with Scene(nodes, admin, client) as scene:
                SCENARIOS[case.scenario](scene)

        selected = [
            item.callspec.params["case"] for item in request.session.items if item.cls is cls
        ]
        servers = nodes.bootstrap_servers
        with AdminClient(bootstrap_servers=servers) as admin:
            with ThreadPoolExecutor(AT_A_TIME) as pool:
                played = {each: pool.submit(run, each) for each in selected if not each.kills}
            yield lambda case: run(case) if case.kills else played[case].result()


def each_case(cluster: str) -> pytest.MarkDecorator:
    return pytest.mark.parametrize("case", cases(cluster), ids=lambda each: "-".join(each[1:]))


class TestOneNode(OnCluster):
    @pytest.fixture(scope="class")
    @classmethod
    def nodes(cls):
        with our_cluster(1) as cluster:
            yield cluster

    @each_case("one")
    def test(self, play, case):
        play(case)


@pytest.mark.long
class TestThreeNodes(OnCluster):
    @pytest.fixture(scope="class")
    @classmethod
    def nodes(cls):
        with our_cluster(3) as cluster:
            yield cluster

    @each_case("three")
    def test(self, play, case):
        play(case)


class TestApacheKafka(OnCluster):
    @pytest.fixture(scope="class")
    @classmethod
    def nodes(cls, kafka_with_groups):
        return kafka_with_groups

    @each_case("kafka")
    def test(self, play, case):
        play(case)
