"""Runs commands that write and read records with schemas."""

import json
from pathlib import Path

import pytest

from ..support.registries import record
from .schemas import field
from .serializers import ORDER

LINE = json.dumps(ORDER, ensure_ascii=False)


@pytest.fixture
def run(minikafka, shared_broker, tmp_path, monkeypatch):
    """Run a command in an empty directory; `lines` are the input of `produce`."""
    monkeypatch.chdir(tmp_path)
    Path("sale.avsc").write_text(record(field("int")))

    def run(command: str, *lines: str, encoding: str = "utf-8"):
        Path("input").write_text("\r\n".join(lines), encoding)
        more = ["--file", "input"] if command.startswith("produce") else ["--exit-at-end"]
        return minikafka(*command.split(), *more, "-b", shared_broker.bootstrap_servers)

    return run
