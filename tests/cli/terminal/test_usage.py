"""Wrong usage is reported in one sentence with exit status 2, and a missing broker with 3."""

import os
import re
import subprocess
import sys
from pathlib import Path

import click
import pytest

from minikafka.cli import command
from minikafka.cli.failure import NoBroker
from minikafka.cli.main import COMMANDS, SECTIONS, LazyGroup, cli
from minikafka.client.errors import CannotConnect

from ...support.commands import Command, run_process


def _commands() -> list[tuple[str, ...]]:
    """Return every command with its group: ("topic", "create")."""
    context = click.Context(cli)
    paths: list[tuple[str, ...]] = []
    for name in COMMANDS:
        command = cli.get_command(context, name)
        if isinstance(command, click.Group):
            paths += [(name, each) for each in command.commands]
        else:
            paths.append((name,))
    return paths


@pytest.mark.parametrize("path", _commands(), ids=" ".join)
def test_help_of_each_command_shows_an_example(minikafka: Command, path: tuple[str, ...]) -> None:
    outcome = minikafka(*path, "--help")
    assert outcome.status == 0
    example = outcome.out.partition("Example")[2]
    assert f"\n    minikafka {' '.join(path)}" in example


def test_help_lists_every_command_with_a_line(minikafka: Command) -> None:
    assert isinstance(cli, LazyGroup)
    outcome = minikafka("--help")
    assert all(f"\n  {name} " in outcome.out for name in COMMANDS)


def test_help_lists_the_commands_under_headings(minikafka: Command) -> None:
    paragraphs = minikafka("--help").out.split("\n\n")[-len(SECTIONS) :]
    listed = {
        heading: [line.split()[0] for line in lines]
        for heading, *lines in map(str.splitlines, paragraphs)
    }
    assert listed == {f"{heading}:": list(names) for heading, names in SECTIONS.items()}


def test_version_is_that_of_the_package(minikafka: Command) -> None:
    assert minikafka("--version").out.startswith("minikafka 0.")


@pytest.mark.slow
@pytest.mark.parametrize(("option", "status"), [("--version", 0), ("--no-such-option", 2)])
def test_the_package_runs_as_a_module_with_the_same_status(option: str, status: int) -> None:
    done = subprocess.run([sys.executable, "-m", "minikafka", option], capture_output=True)
    assert done.returncode == status


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (("serv",), "No such command 'serv'. Did you mean 'serve'?"),
        (("topics",), "No such command 'topics'. Did you mean 'topic'?"),
        (("xyz",), "No such command 'xyz' (see minikafka --help)"),
        (
            ("serve", "--port", "1"),
            "--port needs --nodes; for one node, use --listen 127.0.0.1:PORT",
        ),
        (("serve", "--rout", "1"), "No such option '--rout' (see minikafka serve --help)"),
        (("help",), "No such command 'help'. Did you mean '--help'?"),
        (("start",), "No such command 'start'. Did you mean 'serve'?"),
        (("list", "topics"), "No such command 'list'. Did you mean 'topic list'?"),
        (("stop",), "No such command 'stop'. To stop a broker, press Ctrl-C in its terminal"),
        (
            ("-b", "127.0.0.1:9", "topic", "list"),
            "'-b' comes after the command, as in `minikafka topic list -b HOST:PORT`",
        ),
        (("topic", "--bootstrap", "127.0.0.1:9", "list"), "'--bootstrap' comes after the command"),
        (
            ("topic", "t", "create"),
            "No such command 't'; use alter, copy, create, delete,",
        ),
        (
            ("topic", "create", "my", "topic"),
            "extra argument (topic): a value with spaces needs quotes, and the value of an option",
        ),
        (("topic", "create", "t", "--partitions", "x"), "'x' is not a valid integer (see"),
        (("consume", "t", "--group"), "requires an argument (see minikafka consume --help)"),
        (("consume", "t", "-n", "5"), "No such option '-n'. Use --max N"),
        (("topic", "list", "-b", "http://h:1"), "bootstrap server 'http://h:1' is not HOST:PORT"),
        (("topic",), "Usage: minikafka topic"),
        (("topic", "create"), "Missing argument 'NAME'"),
        (("topic", "create", "t", "--partitions", "0"), "0 is not in the range 1<=x<=2147483647"),
        (("topic", "create", "t", "--partitions", "3000000000"), "3000000000 is not in the range"),
        (("topic", "create", "t", "-c", "retention.ms"), "-c takes KEY=VALUE, not 'retention.ms'"),
        (("topic", "alter", "t"), "nothing to change: give --partitions, -c or --delete-config"),
        (("topic", "reassign"), "name the topics to reassign, or use --all"),
        (("topic", "reassign", "t", "--throttle", "1", "--no-wait"), "drop --no-wait"),
        (("topic", "reassign", "t", "--all"), "name the topics to reassign, or use --all"),
        (("topic", "reassign", "t", "--brokers", "1,x"), "--brokers is a list of ids"),
        (("cluster", "--port", "65536"), "65536 is not in the range"),
        (("topic", "list", "-o", "xml"), "'xml' is not one of 'table', 'json'"),
        (("topic", "list", "-b", "nowhere:port"), "'nowhere:port' is not HOST:PORT"),
        (("produce", "t", "--acks", "2"), "'2' is not one of 'all', '1', '0'"),
        (("produce", "t", "--header", "x"), "--header takes NAME=VALUE, not 'x'"),
        (("produce", "t", "--file", "/no/such/file"), "cannot read /no/such/file"),
        (("consume", "t", "--from", "middle"), "'middle' is not a position; use beginning, end"),
        (("consume", "t", "--from", "@1969-12-31"), "'@1969-12-31' is before 1970"),
        (("consume", "t", "--group", ""), "the name of a group cannot be empty"),
        (("consume", "t", "--format", "%q"), "'%q' is not a format token"),
        (("group", "reset-offsets", "g", "--topic", "t"), "use either --to WHERE or --shift-by N"),
        (
            ("group", "reset-offsets", "", "--to", "end", "--topic", "t"),
            "the name of a group cannot be empty",
        ),
        (
            ("group", "reset-offsets", "g", "--to", "end"),
            "use either --topic TOPIC",
        ),
        (
            ("group", "reset-offsets", "g", "--to", "end", "--topic", "t", "--all-topics"),
            "use either --topic TOPIC or --all-topics",
        ),
        (
            ("group", "reset-offsets", "g", "--to", "end", "--topic", "t:x"),
            "--topic takes TOPIC or TOPIC:0,2 (partitions 0 and 2), not 't:x'",
        ),
        (
            ("group", "reset-offsets", "g", "--to", "middle", "--topic", "t"),
            "'middle' is not a position; use beginning, end",
        ),
        (("demo", "--records", "5"), "5 is not in the range"),
        (("log", "dump"), "Missing argument 'FILE...'"),
        (("log", "dump", "notes.txt"), "notes.txt is not a file of a data directory"),
        (("config", "explain", "retension.ms"), "did you mean 'retention.ms'?"),
        (("api", "Fetsh"), "did you mean Fetch?"),
        (("api", "InitProducerId", "--source", "9"), "has versions 0 to 5, not 9"),
        (("api", "--source", "9"), "with --source, name an API too"),
        (("serve", "--lisen", "x"), "No such option '--lisen'"),
        (("serve", "--flush", "never"), "'never' is not one of 'fsync', 'os'"),
        (
            ("serve", "--listen", "9092"),
            "option 'listen' must be HOST:PORT with a port up to 65535",
        ),
        (("serve", "--listen", "PLAINTEXT://127.0.0.1:9"), "write '127.0.0.1:9', not 'PLAINTEXT:"),
        (("serve", "--node-id", "-1"), "option 'node.id' must be an integer from 0 to"),
        (("serve", "-c", "log.segmnt.bytes=1"), "did you mean 'log.segment.bytes'?"),
        (("serve", "-c", "num.partitions=x"), "option 'num.partitions' must be an integer"),
        (("serve", "--config", "/no/such/file"), "cannot read /no/such/file"),
    ],
)
def test_wrong_usage_is_reported_in_one_sentence_with_status_2(
    minikafka: Command,
    monkeypatch: pytest.MonkeyPatch,
    closed_address: str,
    arguments: tuple[str, ...],
    sentence: str,
) -> None:
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", closed_address)
    outcome = minikafka(*arguments)
    assert outcome.status == 2
    assert sentence in outcome.err
    assert outcome.out == ""
    assert sentence.startswith("Usage") or outcome.err.count("\n") == 1


@pytest.mark.parametrize(
    ("arguments", "remedy"),
    [
        (["my file.txt"], "--file 'my file.txt'"),
        (["my", "file.txt"], "--file 'my file.txt'"),
        (["--file", "my", "file.txt"], "--file 'my file.txt'"),
        (["hello", "world"], "echo 'hello world' | minikafka produce t"),
    ],
)
def test_produce_shows_how_to_pass_the_input(
    minikafka: Command,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    arguments: list[str],
    remedy: str,
) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "my file.txt").write_text("line\n")
    outcome = minikafka("produce", "t", *arguments)
    assert outcome.status == 2
    assert f"use {remedy} (see minikafka produce --help)" in outcome.err


def test_a_data_directory_that_cannot_be_used_has_a_remedy(
    minikafka: Command, tmp_path: Path
) -> None:
    (tmp_path / "file").touch()
    path = str(tmp_path / "file")
    ports = ("--listen", "127.0.0.1:0", "--controller-listen", "127.0.0.1:0")
    for arguments in (["serve", *ports], ["cluster", "--port", "0"]):
        outcome = minikafka(*arguments, "--data-dir", path)
        assert outcome.status == 1
        assert f"{path}: " in outcome.err
        assert "--data-dir" in outcome.err


@pytest.mark.parametrize(
    "arguments",
    [
        ("topic", "list"),
        ("topic", "alter", "t", "-c", "retention.ms=5"),
        ("cluster-info",),
        ("group", "list"),
        ("consume", "t"),
        ("produce", "t", "--file", os.devnull),
        ("bench", "consume"),
    ],
    ids=" ".join,
)
def test_a_missing_broker_is_status_3(
    minikafka: Command, closed_address: str, arguments: tuple[str, ...]
) -> None:
    outcome = minikafka(*arguments, "-b", closed_address)
    assert outcome.status == 3
    # The reason after the address is in the system's own words and language.
    assert re.search(rf"{closed_address}: \S", outcome.err)


@pytest.mark.parametrize(
    ("arguments", "hints"), [([], ["-b 127.0.0.1:9093", "minikafka serve"]), (["-b", "a:1"], [])]
)
def test_only_the_default_address_adds_a_hint_at_other_nodes(
    arguments: list[str], hints: list[str]
) -> None:
    @click.command()
    @command.cluster_options
    def ask(bootstrap: str) -> None:
        async def refuse() -> None:
            raise CannotConnect(f"cannot connect to {bootstrap}.")

        command.run(refuse())

    with pytest.raises(NoBroker) as raised:
        ask.main(arguments, standalone_mode=False)
    given = raised.value.message.partition(". ")[2]
    assert bool(hints) is bool(given)
    assert all(hint in given for hint in hints)


def test_serve_reads_the_file_in_minikafka_config(
    minikafka: Command, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MINIKAFKA_CONFIG", "/no/such/file")
    outcome = minikafka("serve")
    assert outcome.status == 2
    assert "/no/such/file" in outcome.err


@pytest.mark.slow
def test_the_process_exits_with_the_status_of_the_command() -> None:
    outcome = run_process("serve", "--flush", "never")
    assert outcome.status == 2
    assert outcome.err.startswith("minikafka: ")
