"""`minikafka transaction` against minikafka, which has none; tests/kafka has the other tests."""

import pytest

from minikafka.testing.broker import Broker

from ...support.commands import Command


def test_there_are_no_transactions(
    minikafka: Command, broker: Broker, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", broker.bootstrap_servers)
    outcome = minikafka("transaction", "list")
    assert outcome.out.split() == ["TRANSACTIONAL", "ID", "STATE", "PRODUCER", "ID", "COORDINATOR"]
    assert minikafka("transaction", "list", "--state", "ongoing", "-o", "json").out == ""
    assert minikafka("transaction", "find-hanging", "-o", "json") == (0, "", "")


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        (
            ["describe", "billing"],
            "transactional id 'billing': the transactional id does not exist",
        ),
        (["find-hanging", "nowhere"], "topic 'nowhere': the topic or partition does not exist"),
        (
            ["abort", "plain", "--partition", "0", "--start-offset", "7"],
            "plain-0: no open transaction starts at offset 7",
        ),
        (
            ["abort", "plain", "--partition", "1", "--start-offset", "7"],
            "topic 'plain' has no partition 1; its last partition is 0",
        ),
    ],
)
def test_an_error_is_one_sentence(on_broker: Command, arguments: list[str], reason: str):
    on_broker("topic", "create", "plain")
    status, out, err = on_broker("transaction", *arguments)
    assert (status, out) == (1, "")
    assert err.startswith(f"minikafka: {reason}")
    assert err.count("\n") == 1


def test_the_state_must_exist(on_broker: Command):
    outcome = on_broker("transaction", "list", "--state", "sleeping")
    assert outcome.status == 2
    assert "'sleeping'" in outcome.err
