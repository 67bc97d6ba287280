"""The order in which a queue looks for its cluster."""

import pytest

from minikafka.client.options.address import ClusterOptions
from minikafka.tasks import Queue, kit_brokers
from minikafka.tasks.cluster import Overrides

SOURCES = ["argument", "option", "file-of-option", "variable", "file-of-variable", "earlier-file"]


@pytest.mark.parametrize("first", SOURCES)
def test_the_first_source_decides(first, tmp_path, monkeypatch):
    given = {each: f"{each}:1" for each in SOURCES[SOURCES.index(first) :]}
    files = {each: str(tmp_path / each) for each in given}
    for each, address in given.items():
        (tmp_path / each).write_text(f"bootstrap.servers={address}")
    monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", files["earlier-file"])
    options = ClusterOptions.read(given.get("option"), files.get("file-of-option"))
    monkeypatch.setattr(Overrides, "of_command", options)
    (tmp_path / "earlier-file").unlink()  # It might be a pipe.

    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", given.get("variable", ""))
    if "file-of-variable" in files:
        monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", files["file-of-variable"])
    assert Queue("mail", bootstrap_servers=given.get("argument"))._cluster.servers == given[first]


def test_a_port_is_that_of_the_kit_only_on_this_machine_and_while_its_broker_exists(monkeypatch):
    monkeypatch.setenv(kit_brokers.VARIABLE, "")
    for exists in True, False:
        kit_brokers.note_kit_broker(7, exists)
        assert kit_brokers.are_kit_brokers([("127.0.0.1", 7)]) is exists
        assert not kit_brokers.are_kit_brokers([("127.0.0.1", 7), ("192.0.2.1", 7)])
