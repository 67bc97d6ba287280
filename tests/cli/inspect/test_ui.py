"""`minikafka ui` and the option --ui: errors at the start. tests/ui starts them as processes."""

import socket
from pathlib import Path

import pytest

from ...support.commands import Command


def test_a_port_in_use_is_reported_in_one_sentence(minikafka: Command, tmp_path: Path) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        address = f"127.0.0.1:{other.getsockname()[1]}"
        data_dir = tmp_path / "node"
        outcome = minikafka("serve", "--ui", address, "--data-dir", str(data_dir))
        assert outcome.status == 1
        assert outcome.err == (
            f"minikafka: cannot listen on {address} for the web UI: another program uses this "
            "port; choose another address with --ui HOST:PORT\n"
        )
        assert not data_dir.exists()


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        (["--listen", "0.0.0.0:0"], "add --insecure-listen"),
        (["--listen", "8080"], "must be HOST:PORT"),
    ],
)
def test_unusable_addresses_are_refused(
    minikafka: Command, options: list[str], reason: str
) -> None:
    outcome = minikafka("ui", *options)
    assert outcome.status == 1
    assert reason in outcome.err
