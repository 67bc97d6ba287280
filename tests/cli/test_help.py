"""Help texts fit into a terminal with 80 columns."""

import click
import pytest

from minikafka.cli.main import COMMANDS, cli

from ..support.commands import Command


def _groups() -> list[tuple[str, ...]]:
    """Return the main command and each command with subcommands."""
    context = click.Context(cli)
    names = [name for name in COMMANDS if isinstance(cli.get_command(context, name), click.Group)]
    return [(), *((name,) for name in names)]


@pytest.mark.parametrize("path", _groups(), ids=lambda path: " ".join(path) or "minikafka")
def test_no_summary_of_a_command_is_cut_off(
    minikafka: Command, path: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("COLUMNS", "80")
    _, _, commands = minikafka(*path, "--help").out.partition("Options:\n")
    assert commands
    assert [line for line in commands.splitlines() if line.endswith("...")] == []
