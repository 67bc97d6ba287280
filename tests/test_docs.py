"""What the documents print comes from the code, and what the README tells people to type works.

    <!-- printed: NAME -->                 a table or listing: what PRINTED[NAME] returns
    <!-- printed: reference of NAMES -->   docstrings and options: see tests/support/reference.py
    <!-- printed: the bold values -->      constants in a table: see tests/support/limits.py
    <!-- printed: the program above -->    what the ```python block before it prints
    <!-- printed: $ minikafka ... -->      what the command prints where the programs before it ran
    ...
    <!-- end -->

After a change that shows in a document, `python -m tests.test_docs` prints it anew.

Examples are run as well, each page's with a fresh node, in an empty directory:

    ```console   each `$ ` line is typed into a shell; the lines after it are the expected output
    ```python    a program; the programs of a page share their names, may await anywhere, and find a
                 topic `orders` with some records
    ```sh        commands that cannot run here, since they run until Ctrl-C or name other machines:
                 only the command, its options and make's target must exist

`make readme` follows the whole README. The programs of client.md have a test of their own.
"""

import ast
import asyncio
import contextlib
import inspect
import io
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import tomllib
from collections.abc import Callable, Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

import click
import pytest

from minikafka.broker.config import addresses
from minikafka.broker.config.broker import GROUP_LIMITS, BrokerConfig, CoarseTimes
from minikafka.broker.config.group import GroupConfig
from minikafka.broker.config.options import OptionRule, option_rules, option_text
from minikafka.broker.config.topic import TopicConfig
from minikafka.broker.group.classic import group
from minikafka.broker.metrics.families import all_families
from minikafka.broker.raft import raft
from minikafka.broker.requests.permissions import Permissions
from minikafka.broker.requests.routes import APIS
from minikafka.broker.security.directory import SecurityDirectory
from minikafka.broker.security.exposure import check_exposure, check_membership
from minikafka.broker.transaction import transaction
from minikafka.cli import main
from minikafka.cli.inspect.api import list_row
from minikafka.cli.inspect.config import DIFFERENCES
from minikafka.cli.node.node_options import build_config
from minikafka.cli.node.secure import SecuredNode
from minikafka.cli.terminal.familiar_tools import EQUIVALENTS
from minikafka.testing.broker import Broker
from minikafka.testing.cluster import Cluster
from minikafka.tutorials.checks import programs

from .support import reference
from .support.checkout import ROOT
from .support.commands import read_output
from .support.limits import with_current_values
from .support.record_path import (
    failover_path,
    fetch_path,
    job_path,
    produce_path,
    replicated_write_path,
)
from .support.state_diagrams import diagram
from .support.waiting import DEADLINE_S, time_limit

DOCUMENTS = (*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md")))
EXAMPLES = (*DOCUMENTS, ROOT / "tutorials/README.md", ROOT / "benchmarks/README.md")
CLIENT = ROOT / "docs/client.md"
"""Its programs are run by tests/client/test_client_docs.py."""
SECURITY = ROOT / "docs/security.md"
"""Its examples run in the order of the page, with a secured cluster."""
DEFAULT_ADDRESS = "127.0.0.1:9092"
ADDRESS = re.compile(r"(127\.0\.0\.1|localhost):9092")
RUNS_FOREVER = ".run_forever()"

PRINTED_PART = re.compile(r"(<!-- printed: (.+?) -->\n)(.*?)(<!-- end -->)", re.DOTALL)
PROGRAM = re.compile(r"```python\n(.*?)```", re.DOTALL)
SESSION = re.compile(r"```console\n(.*?)```", re.DOTALL)
SHELL = re.compile(r"```sh\n(.*?)```", re.DOTALL)
TOML = re.compile(r"```toml\n(.*?)```", re.DOTALL)
COMMAND = re.compile(r"^\$ (.+)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)
COMMAND_END = re.compile(r"\n| && | \| (?=minikafka )(?![^'\n]*'$)", re.MULTILINE)
"""Between the commands of a block; a pipe in a quoted last argument is none."""
THE_PROGRAM_ABOVE = "the program above"
THE_BOLD_VALUES = "the bold values"
COMMAND_START = "$ minikafka "
REFERENCE_START = "reference of "
KAFKAS_DEFAULT = re.compile(r" \(Kafka: [^)]+\)")
OPTION_READ = re.compile(r"(?:config|options|of_topic)(?:\(\w+\))?\.(\w+)")
OPTION_READ_BY_PROPERTY = re.compile(r"self\.(\w+)")


def api_table() -> str:
    """The APIs that the broker serves."""
    titles = "| key | API | versions | flexible from | purpose | chapter | permission |"
    rows = [titles, "|---|---|---|---|---|---|---|"]
    for key in sorted(APIS):
        row = (*list_row(key), APIS[key].chapter, permissions(APIS[key].requires))
        cells = ("never" if cell is None else str(cell) for cell in row)
        rows.append(f"| {' | '.join(cells)} |")
    return "\n".join(rows)


def permissions(requires: Permissions) -> str:
    """The last column of a row of the table of APIs."""
    texts = []
    for each in requires:
        notes = each.when and each.when.text, each.unless and f"or {each.unless} cluster", each.note
        note = ", ".join(filter(None, notes))
        resource = each.resource_type or "topic, group or cluster"
        texts.append(f"{each.operation} {resource}" + (f" ({note})" if note else ""))
    return "; ".join(texts) or "none"


def node_options() -> str:
    """The options of a node, except those that `inheriting_options` describes."""
    inherited = (node_options_of(TopicConfig) | node_options_of(GroupConfig)).values()
    rows = (
        [f"`{name}`", option_text(rule.default), values(rule), meaning(name, rule)]
        for name, rule in (effective_rules(BrokerConfig) | effective_rules(CoarseTimes)).items()
        if name not in inherited
    )
    return reference.table(["option", "default", "values", "meaning"], rows)


def meaning(name: str, rule: OptionRule) -> str:
    """What an option of a node does, without Kafka's default if `differences` has that."""
    differs = any(name in each.options for each in DIFFERENCES)
    return (KAFKAS_DEFAULT.sub("", rule.meaning) if differs else rule.meaning) + dynamic_mark(rule)


def inheriting_options(config_class: type) -> str:
    """The options of a topic or a group, each with the node's option for its default."""
    of_node, rows = option_rules(BrokerConfig), []
    for name, rule in effective_rules(config_class).items():
        node = f"`{rule.inherits}`{dynamic_mark(of_node[rule.inherits])}" if rule.inherits else ""
        rows.append([f"`{name}`", node, option_text(rule.default), values(rule), rule.meaning])
    return reference.table(["option", "node option", "default", "values", "meaning"], rows)


def ineffective_options() -> str:
    """The options without an effect, in one row for each reason."""
    names: dict[str, list[str]] = {}
    for config_class in BrokerConfig, TopicConfig, GroupConfig:
        for name, rule in option_rules(config_class).items():
            if rule.no_effect:
                names.setdefault(rule.no_effect, []).append(f"`{name}`")
    rows = ([", ".join(each), reason] for reason, each in names.items())
    return reference.table(["options", "reason"], rows)


def effective_rules(config_class: type) -> dict[str, OptionRule]:
    """The rules of the options that have an effect."""
    return {name: rule for name, rule in option_rules(config_class).items() if not rule.no_effect}


def dynamic_mark(rule: OptionRule) -> str:
    """The note for an option that can be changed while the node runs."""
    return " *(dynamic)*" if rule.is_dynamic else ""


def values(rule: OptionRule) -> str:
    """What an option can be, as far as that is bounded."""
    if rule.only_default:
        return f"{option_text(rule.default)}: {rule.only_default}"
    if rule.inherits in GROUP_LIMITS:
        return " to ".join(f"`{each}`" for each in GROUP_LIMITS[rule.inherits])
    if rule.form is not None:
        return rule.form.words
    if rule.choices:
        return ", ".join(rule.choices)
    if rule.minimum is not None and rule.maximum is not None:
        return f"{rule.minimum} to {rule.maximum}"
    return "" if rule.minimum is None else f"from {rule.minimum}"


def options_read() -> set[str]:
    """The options that some code reads; a node's also by way of a topic's or a group's."""
    paths = [path for folder in ("broker", "cli") for path in (ROOT / folder).rglob("*.py")]
    read = {name for path in paths for name in OPTION_READ.findall(path.read_text())}
    for path in ("broker/config/broker.py", "broker/config/topic.py", "broker/config/group.py"):
        read.update(OPTION_READ_BY_PROPERTY.findall((ROOT / path).read_text()))
    for name, node_name in (node_options_of(TopicConfig) | node_options_of(GroupConfig)).items():
        if name.replace(".", "_") in read:
            names = node_name, *GROUP_LIMITS.get(node_name, ())
            read.update(each.replace(".", "_") for each in names)
    return read


def node_options_of(config_class: type) -> dict[str, str]:
    """The options of a topic or group that the node has a default for, and the node's names."""
    rules = option_rules(config_class).items()
    return {name: rule.inherits for name, rule in rules if rule.inherits}


def differences() -> str:
    """Where options differ from Kafka's."""
    rows = ["| option | Kafka | here | why |", "|---|---|---|---|"]
    for each in DIFFERENCES:
        names = ", ".join(f"`{name}`" for name in each.options)
        rows.append(f"| {names} | {each.kafka} | {each.here} | {each.why} |")
    return "\n".join(rows)


def command_table() -> str:
    """The commands in the sections of the help, each with its subcommands."""
    context = click.Context(main.cli)

    def listed(name: str) -> str:
        command = main.cli.get_command(context, name)
        if not isinstance(command, click.Group):
            return f"`{name}`"
        return f"`{name}` ({', '.join(f'`{each}`' for each in command.list_commands(context))})"

    rows = ([title, ", ".join(map(listed, names))] for title, names in main.SECTIONS.items())
    return reference.table(["purpose", "commands and their subcommands"], rows)


def script_table() -> str:
    """Kafka's scripts, each with our command."""
    rows = (
        [" ".join(f"`{word}`" for word in theirs.split()), f"`minikafka {ours}`"]
        for theirs, ours in EQUIVALENTS.items()
    )
    return reference.table(["Kafka", "minikafka"], rows)


def decisions() -> str:
    """The pages about decisions, by their titles."""
    paths = sorted((ROOT / "docs/decisions").glob("*.md"))
    titles = [path.read_text().splitlines()[0].removeprefix("# ") for path in paths]
    return "\n".join(
        f"- [{title}](decisions/{path.name})" for title, path in zip(titles, paths, strict=True)
    )


def source_tree() -> str:
    """The packages of broker and client with their docstrings, higher layers first."""
    tool = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]
    tool |= tomllib.loads((ROOT / ".ci/imports.toml").read_text())["tool"]
    layers = [
        f"{container}.{name}"
        for contract in tool["importlinter"]["contracts"]
        for container in contract.get("containers", ())
        for name in re.findall(r"\w+", " ".join(contract["layers"]))
    ]

    def lines(parent: str, indent: str) -> Iterator[str]:
        below = {
            each for each in tool["setuptools"]["packages"] if each.rpartition(".")[0] == parent
        }
        for package in dict.fromkeys(each for each in (*layers, *sorted(below)) if each in below):
            folder = f"{indent}{package.rpartition('.')[2]}/"
            if package.startswith(("minikafka.broker", "minikafka.client", "minikafka.worker")):
                yield f"{folder:<19}{(import_module(package).__doc__ or '').splitlines()[0]}"
                yield from lines(package, f"{indent}  ")

    return "\n".join(["```text", *lines("minikafka", ""), "```"])


def metrics() -> str:
    """The metrics of a node."""
    rows = ["| metric | labels | meaning |", "|---|---|---|"]
    for each in all_families():
        labels = ", ".join(f"`{label}`" for label in each.labels)
        rows.append(f"| `{each.name}` | {labels} | {each.meaning} |")
    return "\n".join(rows)


PRINTED: dict[str, Callable[[], str]] = {
    "the commands": command_table,
    "the equivalents of Kafka's scripts": script_table,
    "the decisions": decisions,
    "the source tree": source_tree,
    "the APIs served": api_table,
    "the metrics": metrics,
    "the options of a node": node_options,
    "the options of a topic": lambda: inheriting_options(TopicConfig),
    "the options of a group": lambda: inheriting_options(GroupConfig),
    "the options without an effect": ineffective_options,
    "the options of all clients": reference.common_table,
    "the options for TLS and SASL": reference.security_table,
    "the errors of the client": reference.error_table,
    "the differences from Kafka": differences,
    "the path of a produced record": produce_path,
    "the path of a fetched record": fetch_path,
    "the path of a replicated write": replicated_write_path,
    "the path of a failover": failover_path,
    "the path of a job": job_path,
    "the states of a group": lambda: diagram(group),
    "the states of a transaction": lambda: diagram(transaction),
    "the states of a voter": lambda: diagram(raft),
}


def printed_parts(text: str) -> Iterator[tuple[re.Match[str], str]]:
    """Each printed part of a document, and what it should be."""
    for part in PRINTED_PART.finditer(text):
        if part[2] == THE_PROGRAM_ABOVE:
            yield part, f"```text\n{output_of(program_above(text, part.start()))}```"
        elif part[2] == THE_BOLD_VALUES:
            yield part, with_current_values(part[3])
        elif part[2].startswith(COMMAND_START):
            programs = PROGRAM.findall(text, 0, part.start())
            yield part, f"```\n{part[2]}\n{output_of_command(part[2], programs)}```"
        elif part[2].startswith(REFERENCE_START):
            yield part, reference.reference(part[2].removeprefix(REFERENCE_START))
        else:
            yield part, PRINTED[part[2]]()


def program_above(text: str, position: int) -> str:
    """The last program that ends before this position."""
    return PROGRAM.findall(text, 0, position)[-1]


def output_of(program: str) -> str:
    """What a program of a document prints."""
    output = io.StringIO()
    with contextlib.redirect_stdout(output):
        exec(compile(program, "<document>", "exec"), {"__name__": "__main__"})  # noqa: S102
    return output.getvalue()


def output_of_command(command: str, programs: list[str]) -> str:
    """What a command prints, in a directory in which these programs have run before."""
    output = io.StringIO()
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        for program in programs:
            output_of(program)
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            main.run(shlex.split(command.removeprefix(COMMAND_START)))
    return "".join(f"{line.rstrip()}\n" for line in output.getvalue().splitlines())


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: path.name)
def test_documents_print_what_the_code_says(document: Path):
    for part, expected in printed_parts(document.read_text()):
        assert part[3] == f"{expected}\n", f"{part[2]}: run `python -m tests.test_docs`"


@pytest.mark.parametrize("path", [produce_path, fetch_path, replicated_write_path, job_path])
def test_a_first_request_takes_the_steps_of_the_tour_except_for_the_shortcut(path: Any):
    tour = (ROOT / "docs/architecture.md").read_text()
    others = [row for row in path(earlier=0).splitlines() if row not in tour]
    assert [row for row in others if "`broker/handlers/produce.py::" not in row] == []


def test_everything_that_can_be_printed_is_in_a_document():
    text = "".join(document.read_text() for document in DOCUMENTS)
    printed = {part[2] for part in PRINTED_PART.finditer(text)}
    named = {name for name in printed if name.startswith((COMMAND_START, REFERENCE_START))}
    assert printed - named == {*PRINTED, THE_PROGRAM_ABOVE, THE_BOLD_VALUES}


def pages_with(pattern: re.Pattern[str]) -> list[Any]:
    """The pages with such blocks, as parameters of a test."""
    return [
        pytest.param(page, id=page.relative_to(ROOT).as_posix())
        for page in EXAMPLES
        if pattern.search(page.read_text())
    ]


@pytest.mark.parametrize(
    "page", [each for each in pages_with(SESSION) if SECURITY not in each.values]
)
def test_what_a_page_types_works(
    page: Path,
    broker: Broker,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capfd: pytest.CaptureFixture[str],
):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", broker.bootstrap_servers)
    for name in ("START_DEADLINE_S", "DEADLINE_S"):  # Of `minikafka tutorial check`.
        monkeypatch.setattr(programs, name, DEADLINE_S)
    for session in SESSION.findall(page.read_text()):
        for command, expected in COMMAND.findall(session):
            if "kcat " in command and not shutil.which("kcat"):
                continue
            check_typed(command.replace(DEFAULT_ADDRESS, broker.bootstrap_servers), expected, capfd)


@pytest.mark.slow
def test_the_page_about_security_works(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
):
    monkeypatch.chdir(tmp_path)
    with Cluster("--secure", "--flush=os", nodes=2, data_dir=tmp_path / "minikafka-data/cluster"):
        for block in re.finditer(
            f"{SESSION.pattern}|{PROGRAM.pattern}", SECURITY.read_text(), re.S
        ):
            if block[2]:
                with time_limit():
                    assert output_of(block[2]) == "b'apples'\n"
            for command, expected in COMMAND.findall(block[1] or ""):
                if command.startswith("export "):
                    monkeypatch.setenv(*command.removeprefix("export ").split("="))
                else:
                    check_typed(command, expected, capfd)


def check_typed(command: str, expected: str, capfd: pytest.CaptureFixture[str]) -> None:
    """The command succeeds and prints these lines, in any order."""
    match shlex.split(command):
        case ["minikafka", *arguments] if "|" not in arguments:  # It needs no shell.
            read_output(capfd)
            assert main.run(arguments) == 0, command
            printed = "".join(read_output(capfd)).splitlines()
        case _:
            printed = typed(command)
    assert sorted(printed) == sorted(expected.splitlines()), command


def typed(command: str) -> list[str]:
    """The lines that a command prints when it is typed into a shell; it must succeed."""
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    ended = subprocess.run(
        command,
        shell=True,
        check=False,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=DEADLINE_S,
        env=os.environ | {"PATH": path},
    )
    assert ended.returncode == 0, f"{command}: {ended.stdout}"
    return ended.stdout.splitlines()


@pytest.mark.parametrize(
    "page", [each for each in pages_with(PROGRAM) if not {CLIENT, SECURITY} & {*each.values}]
)
def test_the_programs_of_a_page_run(
    page: Path, orders: Broker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.chdir(tmp_path)
    names: dict[str, Any] = {"__name__": "__main__"}
    for program in PROGRAM.findall(page.read_text()):
        source = ADDRESS.sub(orders.bootstrap_servers, program)
        if RUNS_FOREVER in program:
            check_until_interrupted(source)
            continue
        code = compile(source, str(page), "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
        begun = eval(code, names)  # noqa: S307
        if inspect.iscoroutine(begun):
            asyncio.run(asyncio.wait_for(begun, DEADLINE_S))


def check_until_interrupted(program: str) -> None:
    """The program prints something, and Ctrl-C ends it cleanly."""
    with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE) as process:
        give_up = threading.Timer(DEADLINE_S, process.kill)
        give_up.start()
        assert process.stdout is not None
        assert process.stdout.readline()
        process.send_signal(signal.SIGINT)
        process.communicate()
        give_up.cancel()
        assert process.returncode == 0


@pytest.mark.parametrize("page", pages_with(SHELL))
def test_the_commands_of_a_page_exist(page: Path):
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    for block in SHELL.findall(page.read_text()):
        for line in COMMAND_END.split(block.replace("\\\n", "")):
            match shlex.split(line, comments=True):
                case ["minikafka", *arguments]:
                    check_arguments(main.cli, None, "minikafka", arguments)
                case ["make", *words]:
                    assert {each for each in words if "=" not in each} <= targets, line
                case _:
                    pass


def test_the_file_of_a_cluster_node_is_valid(tmp_path: Path):
    page = (ROOT / "docs/production.md").read_text()
    [text] = TOML.findall(page)
    file = tmp_path / "minikafka.toml"
    [voters] = re.findall(r"on each machine -->\n```sh\necho '(voters = .*)'", page)
    file.write_text(text + voters)
    SecurityDirectory(tmp_path / "security").create()
    config = SecuredNode(build_config({"data.dir": str(tmp_path)}, {}, str(file))).config
    addresses.check_listeners(config)
    addresses.check_cluster_options(config)
    check_membership(config)
    check_exposure(config)
    assert len(config.voter_addresses) == 3
    assert config.voter_addresses[config.node_id] == addresses.control_address(config)


def test_each_alert_has_one_row_and_each_row_one_remedy():
    tables = (ROOT / "docs/troubleshooting.md").read_text().partition("\n## ")[0]
    rows = [
        line for line in tables.splitlines() if line.startswith("| ") and "remedy |" not in line
    ]
    assert [row for row in rows if row.count("](") != 1] == []
    named = [name for row in rows for name in re.findall(r"\w+", row.split("|")[2])]
    alerts = re.findall(r"- alert: (\w+)", (ROOT / "docs/alerts.yml").read_text())
    assert sorted(named) == sorted(alerts)


def test_each_alert_names_its_subject_and_its_remedy_without_adding_labels():
    page = (ROOT / "docs/troubleshooting.md").read_text().replace("](#", "](troubleshooting.md#")
    for rule in (ROOT / "docs/alerts.yml").read_text().split("- alert: ")[1:]:
        name = rule.split()[0]
        query, annotations = rule.split("annotations:")
        remedy = re.search(rf"`{name}`.*\]\((.+)\)", page)[1]
        assert f"runbook: docs/{remedy}\n" in annotations
        assert "labels:" not in rule
        used = {*re.findall(r"\$labels\.(\w+)", re.search("summary: .+", annotations)[0])}
        if grouped := re.search(r"by \((.+?)\)", query):
            assert used == {*grouped[1].split(", ")}, name
        else:
            assert used == (set() if "sum(" in query else {"instance"}), name


def test_each_page_is_in_the_index_or_in_one_of_its_three_lists():
    lists = "docs/README.md", "docs/reference.md", "docs/internals.md", "CONTRIBUTING.md"
    text = "".join((ROOT / name).read_text() for name in lists)
    pages = {page.name for page in (ROOT / "docs").glob("*.md") if ".ko." not in page.name}
    assert pages - {*re.findall(r"[\w-]+\.md", text)} == set()


def test_published_ports_are_open_only_to_the_same_machine():
    for page in (*EXAMPLES, ROOT / "Containerfile"):
        assert not re.search(r"(--publish|-p) \d+:", page.read_text()), page


def check_arguments(
    command: click.Command, parent: click.Context | None, name: str, arguments: list[str]
) -> None:
    """Parse the arguments as the command would; raises click.UsageError."""
    context = command.make_context(name, arguments, parent)
    if isinstance(command, click.Group):
        name, subcommand, rest = command.resolve_command(context, arguments)
        check_arguments(subcommand, context, name, rest)


@pytest.mark.parametrize("package", ["broker", "cli", "client", "protocol", "worker"])
def test_the_map_of_a_package_names_every_file(package: str):
    text = import_module(f"minikafka.{package}").__doc__ or ""
    named = set(re.findall(r"[\w/]+", text))
    for path in (ROOT / package).rglob("*.py"):
        name = path.relative_to(ROOT / package).with_suffix("")
        folders = {f"{folder.as_posix()}/" for folder in name.parents}
        assert {name.as_posix(), *folders} & named or path.name == "__init__.py", name


def print_documents() -> None:
    """Write the printed parts of all documents anew."""
    for document in DOCUMENTS:
        text = document.read_text()
        for part, expected in reversed(list(printed_parts(text))):
            text = f"{text[: part.start(3)]}{expected}\n{text[part.end(3) :]}"
        document.write_text(text)


def test_options_that_nothing_reads_are_those_that_are_called_so():
    rules = {**option_rules(BrokerConfig), **option_rules(TopicConfig), **option_rules(GroupConfig)}
    read = {name.replace("_", ".") for name in options_read()}
    ineffective = {name for name, rule in rules.items() if rule.no_effect or rule.only_default}
    assert rules.keys() - read == ineffective


if __name__ == "__main__":
    print_documents()
