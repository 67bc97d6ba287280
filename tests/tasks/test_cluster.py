"""The order in which a queue looks for its cluster."""

import pytest

from minikafka.tasks import Queue
from minikafka.tasks.cluster import ClusterOptions, Overrides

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
    assert Queue("mail", bootstrap_servers=given.get("argument")).cluster.servers == given[first]
