"""Everyday calls of five clients have the right results when one of three nodes fails.

See the package `matrix`. Without --long, only a follower fails, by a kill and by a clean stop.

    MINIKAFKA_CELLS    a regular expression that selects cells by "FAULT VICTIM CLIENT CALL"
    MINIKAFKA_TABLES   a directory in which the tables are written after each round
"""

import os
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from ..kafka.apache_kafka import missing
from .matrix.cells import Cell, Result, Victim, cells_of
from .matrix.clusters import FAULTS, StartNodes, kafka_nodes, minikafka_nodes
from .matrix.known_failures import IN_CLIENTS, ONLY_ON_KAFKA, KnownFailure
from .matrix.rounds import run_round
from .matrix.table import report, unacceptable

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.posix,
    pytest.mark.skipif(bool(missing()), reason=missing() or ""),
]

SELECTED = os.environ.get("MINIKAFKA_CELLS", "")
TABLES = os.environ.get("MINIKAFKA_TABLES")


@pytest.fixture(params=["broker", "controller"])
def victims(request: pytest.FixtureRequest) -> list[Victim]:
    """The roles of the failed node. It cannot be the controller for only some cells."""
    if request.param == "controller":
        return [Victim.CONTROLLER]
    if request.config.getoption("long"):
        return [Victim.FOLLOWER, Victim.LEADER, Victim.COORDINATOR]
    return [Victim.FOLLOWER]


class Matrix:
    """The rounds against one kind of cluster."""

    name: str
    start: StartNodes
    known: Sequence[KnownFailure]

    @pytest.fixture(scope="class")
    @classmethod
    def results(cls) -> Iterator[dict[Cell, Result]]:
        """The results of all rounds, which are printed after the last one."""
        results: dict[Cell, Result] = {}
        yield results
        print(f"\n\n{report(results, cls.known)}")

    @pytest.fixture
    def check(self, victims, results, tmp_path) -> Callable[[str], None]:
        """Runs the round of a fault."""

        def check(fault: str) -> None:
            if not (cells := cells_of(fault, victims, SELECTED)):
                pytest.skip("MINIKAFKA_CELLS selects no cell of this round")
            found = run_round(type(self).start, cells, tmp_path)
            results.update(found)
            if TABLES:
                Path(TABLES).mkdir(parents=True, exist_ok=True)
                Path(TABLES, f"{self.name}.txt").write_text(report(results, self.known))
            if failures := unacceptable(found, self.known):
                pytest.fail("\n".join(failures), pytrace=False)

        return check


class TestMinikafka(Matrix):
    name, start, known = "minikafka", minikafka_nodes, IN_CLIENTS

    @pytest.mark.long_except("broker-kill", "broker-stop")
    @pytest.mark.parametrize("fault", FAULTS)
    def test_calls_have_the_right_results(self, check, fault):
        check(fault)


@pytest.mark.long
class TestApacheKafka(Matrix):
    """Shows that the expected results are Kafka's, and which failures happen there too."""

    name, start, known = "apache-kafka", kafka_nodes, (*IN_CLIENTS, *ONLY_ON_KAFKA)

    # Kafka shuts down when its only disk is full.
    @pytest.mark.parametrize("fault", [each for each in FAULTS if each != "full_disk"])
    def test_wrong_results_and_crashes_have_known_causes(self, check, fault):
        check(fault)
