"""The measured tables in docs/ say what the Python clients do; of the faults, only short ones."""

import pytest

from minikafka.testing import Cluster

from ..support import effort
from .__main__ import PAGE, REFERENCE, describe
from .mistakes import CLIENTS, MISTAKES, measure
from .programs import PYTHON_CLIENTS
from .scenarios import SCENARIOS, run

pytestmark = pytest.mark.heavy

SHORT = [each for each in SCENARIOS if not each.lasts_s and not each.work_s]


@pytest.fixture(scope="module")
def cluster():
    # Without the short sessions of longer scenarios: a busy machine could fence the leader.
    with Cluster(nodes=3) as cluster:
        yield cluster


@pytest.mark.long_except("[134]-*")
@pytest.mark.parametrize("client", effort.variants(PYTHON_CLIENTS, "confluent-kafka"))
@pytest.mark.parametrize("number", range(len(SHORT)))
def test_a_client_behaves_as_the_page_says(cluster, client, number):
    scenario = SHORT[number]
    outcome = run(cluster, scenario, PYTHON_CLIENTS[client], f"topic-{number}-{client}")
    lines = PAGE.read_text().splitlines()
    clients = next(line for line in lines if f" {client} |" in line).split(" | ")
    cells = next(line for line in lines if line.startswith(f"| {scenario.title} |")).split(" | ")
    expected = cells[clients.index(client)]
    assert describe(scenario, outcome).partition(" after ")[0] == expected.partition(" after ")[0]


@pytest.mark.parametrize("title", MISTAKES, ids=[each.__name__ for each in MISTAKES.values()])
@pytest.mark.parametrize("client", effort.variants(CLIENTS, "minikafka"))
def test_a_mistake_ends_as_the_reference_says(shared_broker, client, title):
    lines = REFERENCE.read_text().splitlines()
    cells = next(line for line in lines if line.startswith(f"| {title} |")).strip("| ").split(" | ")
    assert (
        measure(shared_broker, title, client) == dict(zip(CLIENTS, cells[1:], strict=True))[client]
    )
