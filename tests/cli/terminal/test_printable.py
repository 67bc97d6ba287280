"""Names that clients choose reach a terminal neither as escape sequences nor as new lines."""

import asyncio
import json
import logging
from collections.abc import Generator

import pytest

from minikafka import AdminClient, Consumer, NewTopic, Producer
from minikafka.cli.command import Bootstrap
from minikafka.cli.failure import Failure
from minikafka.cli.main import cli
from minikafka.cli.terminal import completion
from minikafka.hosting.log_format import TextFormatter
from minikafka.hosting.printable import printable
from minikafka.testing.broker import Broker

from ...support.commands import Command

NAME = "a\x1b]0;title\x07\nforged\x9b"
ESCAPED = r"a\x1b]0;title\x07\nforged\x9b"


@pytest.fixture(scope="module")
def used_broker() -> Generator[Broker]:
    """A broker with a group and a transactional id of this name."""

    async def use(servers: str) -> None:
        async with AdminClient(bootstrap_servers=servers) as admin:
            await admin.create_topics([NewTopic("orders")])
        async with (
            Producer(bootstrap_servers=servers, transactional_id=NAME) as producer,
            producer.transaction(),
        ):
            await producer.send("orders", b"apples")
        async with Consumer(
            "orders", bootstrap_servers=servers, group_id=NAME, auto_offset_reset="earliest"
        ) as consumer:
            await consumer.getone()

    with Broker() as broker:
        asyncio.run(use(broker.bootstrap_servers))
        yield broker


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("주문 größe C:\\new", "주문 größe C:\\new"),
        (NAME, ESCAPED),
        ("\r\t\x7f\u2028\u202e\udcff", r"\r\t\x7f\u2028\u202e\udcff"),
    ],
)
def test_only_characters_that_are_not_printable_are_escaped(text: str, shown: str):
    assert printable(text) == shown


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments",
    [
        ("group", "list"),
        ("group", "describe", NAME),
        ("transaction", "list"),
        ("transaction", "describe", NAME),
        ("events",),
    ],
    ids=lambda arguments: " ".join(arguments[:2]),
)
def test_commands_escape_names(minikafka: Command, used_broker: Broker, arguments: tuple[str]):
    out = minikafka(*arguments, "-b", used_broker.bootstrap_servers).out
    assert ESCAPED in out
    assert all(line.isprintable() and not line.startswith("forged") for line in out.split("\n"))


@pytest.mark.slow
def test_json_has_the_exact_name(minikafka: Command, used_broker: Broker):
    out = minikafka("group", "list", "-o", "json", "-b", used_broker.bootstrap_servers).out
    assert json.loads(out)["group"] == NAME


@pytest.mark.slow
def test_completion_leaves_out_such_names(used_broker: Broker):
    context = cli.make_context("minikafka", ["group"])
    context.params["bootstrap"] = Bootstrap(used_broker.bootstrap_servers)
    assert completion.topics(context, cli.params[0], "o") == ["orders"]
    assert completion.groups(context, cli.params[0], "") == []


def test_an_error_is_one_printable_line():
    assert Failure(f"group {NAME}").format_message() == r"group a\x1b]0;title\x07 forged\x9b"


def test_a_log_line_and_its_traceback_are_escaped():
    error = (ValueError, ValueError("\x1b[2J"), None)
    record = logging.LogRecord("a", logging.ERROR, __file__, 1, "group %s", (NAME,), error)
    assert TextFormatter().format(record) == f"group {ESCAPED}\nValueError: \\x1b[2J"
