"""Shell completion of commands, options, and the names of topics and groups."""

from collections.abc import Callable

import pytest

from minikafka.cli import main
from minikafka.cli.terminal import completion
from minikafka.testing.broker import Broker

from ...support.commands import Command, read_output

Completed = Callable[[str, str], list[str]]


@pytest.fixture
def completed(monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]) -> Completed:
    """Return a function that returns bash's suggestions for the last word of a line."""
    monkeypatch.setattr(completion, "TIMEOUT_MS", 30_000)

    def complete(line: str, bootstrap: str) -> list[str]:
        read_output(capfd)
        with monkeypatch.context() as patch:
            patch.setenv("_MINIKAFKA_COMPLETE", "bash_complete")
            patch.setenv("COMP_WORDS", line)
            patch.setenv("COMP_CWORD", str(line.count(" ")))
            patch.setenv("MINIKAFKA_BOOTSTRAP", bootstrap)
            with pytest.raises(SystemExit):
                main.run([])
        return [each.partition(",")[2] for each in read_output(capfd)[0].splitlines() if each]

    return complete


def test_the_cluster_provides_the_names(
    on_broker: Command, shared_broker: Broker, completed: Completed
):
    on_broker("topic", "create", "completed-topic")
    on_broker("consume", "completed-topic", "--group", "completed-group", "--exit-at-end")
    bootstrap = shared_broker.bootstrap_servers
    assert completed("minikafka topic describe completed-", bootstrap) == ["completed-topic"]
    assert completed("minikafka produce completed-", bootstrap) == ["completed-topic"]
    assert completed("minikafka group describe completed-", bootstrap) == ["completed-group"]
    assert completed("minikafka consume x --group completed-", bootstrap) == ["completed-group"]


@pytest.mark.parametrize(
    ("line", "offers"),
    [("minikafka clus", ["cluster", "cluster-info"]), ("minikafka topic describe x", [])],
)
def test_only_commands_are_completed_without_a_cluster(
    completed: Completed, line: str, offers: list[str]
):
    assert completed(line, "127.0.0.1:1") == offers
