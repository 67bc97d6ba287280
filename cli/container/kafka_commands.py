"""Kafka's command line tools, as far as health checks and set-up scripts need them.

    kafka-topics                --list, --describe, --create, --alter, --delete
    kafka-consumer-groups       --list, --describe, --delete
    kafka-share-groups          --list, --describe, --delete
    kafka-configs               --describe, --alter, for one topic or group
    kafka-console-producer      lines, with or without keys
    kafka-console-consumer      see console_consumer.py
    kafka-broker-api-versions   fails if no broker responds
    kafka-cluster               cluster-id
    kafka-storage               random-uuid; a node needs no `format`, which does nothing

A tool runs commands of `minikafka` and prints what they print, except that --list prints only
names, and cluster-id only the id. --help lists the options of a tool; others are errors.

In a compose file, the tools often start at the same time as the broker. They wait for it, as
Kafka's own tools do.
"""

import io
import json
import os
import re
import secrets
import socket
import sys
from argparse import ArgumentParser, ArgumentTypeError, Namespace
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import redirect_stderr, redirect_stdout
from functools import partial
from pathlib import PurePath
from time import monotonic, sleep
from typing import Final

from ...broker.config.broker import split_list
from ...broker.log.checkpoints import encode_uuid
from ...client.consume.arguments import ISOLATION
from ...client.options.config import parse_servers
from ..client_config import VARIABLE, read_client_config
from ..command import Bootstrap
from ..failure import DONE, FAILED, WRONG_USAGE
from ..main import run
from . import console_consumer

BROKER_TIMEOUT_S: Final = 60.0
"""How long Kafka's tools wait for a broker (default.api.timeout.ms)."""
CONNECT_TIMEOUT_S: Final = 5.0
RETRY_S: Final = 0.1
READER_PROPERTIES: Final = {"parse.key": "false", "key.separator": "\t"}
"""The supported properties of Kafka's LineMessageReader, with their defaults."""
_CONFIG_OPTIONS: Final = {
    "kafka-console-producer": ("--producer.config",),
    "kafka-console-consumer": ("--consumer.config",),
    "kafka-cluster": ("--config", "-c"),
}
"""The older names of --command-config."""
_CONFIG_PAIR: Final = r"(?:\[[^]]*\]|[^,])+"
"""One NAME=VALUE of a list with commas; a value that has commas is in square brackets."""
_TOPIC_NAME: Final = re.compile(r"[\w.-]+")


class _CommandFailed(Exception):
    """A command of `minikafka` has printed an error."""

    def __init__(self, status: int) -> None:
        self.status = status


def main(program: str, arguments: Sequence[str]) -> int:
    """Run one of Kafka's tools, such as kafka-topics.sh, and return its exit status."""
    name = PurePath(program).stem
    if name == "kafka-storage":
        return _storage(arguments)
    if name not in _TOOLS:
        print(f"{name} is not part of minikafka: see `minikafka --help`", file=sys.stderr)
        return FAILED
    parser = ArgumentParser(name, allow_abbrev=False)
    parser.add_argument("--bootstrap-server", "--broker-list", type=_servers)
    parser.add_argument(*_CONFIG_OPTIONS.get(name, ()), "--command-config", dest="config_file")
    add_options, run_tool = _TOOLS[name]
    add_options(parser)
    options = parser.parse_args(arguments)
    path = options.config_file = options.config_file or os.environ.get(VARIABLE)
    try:
        config = read_client_config(path) if path else None
    except ValueError as error:
        parser.error(str(error))
    servers = options.bootstrap_server or (config and config.servers) or "localhost:9092"
    options.bootstrap = Bootstrap(servers, config)
    if name != "kafka-broker-api-versions":  # Kafka's own one does not wait either.
        _wait_for_broker(servers)
    try:
        return run_tool(options)
    except _CommandFailed as failure:
        return failure.status


def _servers(text: str) -> str:
    try:
        parse_servers(text)
    except ValueError as error:
        raise ArgumentTypeError(str(error)) from error
    return text


def _name(text: str) -> str:
    """Refuse an empty name, as "$UNSET" is: it must not select everything."""
    if not text:
        raise ArgumentTypeError("the name cannot be empty")
    return text


def _wait_for_broker(bootstrap_servers: str) -> None:
    """Return when a broker accepts connections, or after BROKER_TIMEOUT_S."""
    servers = parse_servers(bootstrap_servers)
    end_s = monotonic() + BROKER_TIMEOUT_S
    while not any(map(_accepts_connections, servers)) and monotonic() < end_s:
        sleep(RETRY_S)


def _accepts_connections(address: tuple[str, int]) -> bool:
    try:
        socket.create_connection(address, CONNECT_TIMEOUT_S).close()
    except OSError:
        return False
    return True


def _storage(arguments: Sequence[str]) -> int:
    if arguments[:1] == ["random-uuid"]:
        print(encode_uuid(secrets.token_bytes(16)))
    return 0


def _run(options: Namespace, *command: str, names: Sequence[str] = ()) -> int:
    """Run a command of `minikafka` on the tool's cluster; raises _CommandFailed.

    `names` are its topics or groups, which stay arguments even if they look like options.
    """
    config = ["--client-config", options.config_file] if options.config_file else []
    if status := run([*command, "--bootstrap", options.bootstrap.servers, *config, "--", *names]):
        raise _CommandFailed(status)
    return DONE


def _names(options: Namespace, *command: str) -> list[str]:
    """Return the first column of a command's output: topics, groups, or the cluster's id."""
    with redirect_stdout(io.StringIO()) as output:
        _run(options, *command, "--output", "json")
    return [next(iter(json.loads(line).values())) for line in output.getvalue().splitlines()]


def _print_names(names: Sequence[str], label: str = "") -> int:
    for name in names:
        print(f"{label}{name}")
    return DONE


def _add_actions(parser: ArgumentParser, *actions: str) -> None:
    group = parser.add_mutually_exclusive_group(required=True)
    for action in actions:
        group.add_argument(f"--{action}", dest="action", action="store_const", const=action)


def _add_properties(parser: ArgumentParser, new_name: str, known: Collection[str]) -> None:
    """Add --property, and the name that replaces it in Kafka 4.4."""

    def pair(text: str) -> tuple[str, str]:
        name, equals, value = text.partition("=")
        if not equals or name not in known:
            raise ArgumentTypeError(f"{text!r} is not NAME=VALUE for one of {', '.join(known)}")
        return name, value

    parser.add_argument(
        "--property", new_name, dest="properties", type=pair, action="append", default=[]
    )


def _add_topic_options(parser: ArgumentParser) -> None:
    _add_actions(parser, "list", "describe", "create", "alter", "delete")
    parser.add_argument("--topic", type=_name)
    parser.add_argument("--partitions")
    parser.add_argument("--replication-factor")
    parser.add_argument("--config", action="append", default=[])
    parser.add_argument("--if-exists", action="store_true")
    parser.add_argument("--if-not-exists", action="store_true")
    parser.add_argument("--exclude-internal", action="store_true")


def _topics(options: Namespace) -> int:
    if options.action == "list":
        return _print_names(_existing_topics(options))
    command = ["topic", options.action]
    for name in ("partitions", "replication_factor"):
        value = getattr(options, name)
        command += [f"--{name.replace('_', '-')}", value] if value else []
    command += [part for pair in options.config for part in ("-c", pair)]
    if options.action == "alter" and options.partitions:
        command.append("--allow-moved-keys")  # Kafka's tool has neither this check nor an option.
    if options.topic is None and options.action != "describe":
        print(f"minikafka: --{options.action} needs --topic", file=sys.stderr)
        return WRONG_USAGE
    if options.action == "create":
        create = _create_unless_exists if options.if_not_exists else _run
        return create(options, *command, names=[str(options.topic)])
    names = _existing_topics(options)
    if not names and options.topic and not options.if_exists:
        print(f"minikafka: topic {options.topic!r} does not exist", file=sys.stderr)
        return FAILED
    for name in names:
        _run(options, *command, names=[name])
    return DONE


def _existing_topics(options: Namespace) -> list[str]:
    """Return the topics that --topic selects: all, one by its name, or by a regular expression.

    Unlike in Kafka, a valid name is not treated as a regular expression: --delete --topic a.b
    leaves a-b alone.
    """
    if options.topic and _TOPIC_NAME.fullmatch(options.topic):
        internal = [] if options.exclude_internal else ["--internal"]
        names = _names(options, "topic", "list", *internal)
        return [name for name in names if name == options.topic]
    try:
        pattern = re.compile((options.topic or ".*").replace(",", "|"))
    except re.error as error:
        print(f"minikafka: {options.topic!r} is not a regular expression: {error}", file=sys.stderr)
        raise _CommandFailed(FAILED) from error
    return list(filter(pattern.fullmatch, _names(options, "topic", "list")))


def _create_unless_exists(options: Namespace, *command: str, names: Sequence[str]) -> int:
    errors = io.StringIO()
    try:
        with redirect_stderr(errors):
            return _run(options, *command, names=names)
    except _CommandFailed:
        if "already exists" in errors.getvalue():
            return DONE
        sys.stderr.write(errors.getvalue())
        raise


def _add_group_options(parser: ArgumentParser) -> None:
    _add_actions(parser, "list", "describe", "delete")
    selection = parser.add_mutually_exclusive_group()
    selection.add_argument("--group", type=_name, action="append", default=[])
    selection.add_argument("--all-groups", action="store_true")
    view = parser.add_mutually_exclusive_group()
    view.add_argument("--offsets", action="store_true")
    view.add_argument("--members", action="store_true")


def _groups(types: Sequence[str], options: Namespace) -> int:
    listing = ["group", "list", *(f"--type={each}" for each in types)]
    if options.action == "list":
        return _print_names(_names(options, *listing))
    names = _names(options, *listing) if options.all_groups else options.group
    if options.all_groups and not names:
        return DONE
    members = ["--members"] if options.members else []
    return _run(options, "group", options.action, *members, names=names)


def _add_config_options(parser: ArgumentParser) -> None:
    _add_actions(parser, "describe", "alter")
    parser.add_argument("--entity-type", choices=("topics", "groups"))
    entity = parser.add_mutually_exclusive_group(required=True)
    for name in ("--entity-name", "--topic", "--group"):
        entity.add_argument(name, type=_name)
    parser.add_argument("--add-config", default="")
    parser.add_argument("--delete-config", default="")


def _configs(options: Namespace) -> int:
    pairs = re.findall(_CONFIG_PAIR, options.add_config)
    changes = [part for pair in pairs for part in ("-c", re.sub(r"=\[(.*)\]$", r"=\1", pair))]
    changes += [f"--delete-config={each}" for each in split_list(options.delete_config)]
    if bool(options.entity_name) != bool(options.entity_type):
        print("minikafka: --entity-name and --entity-type belong together", file=sys.stderr)
        return WRONG_USAGE
    if bool(changes) != (options.action == "alter"):
        print("minikafka: use --alter with --add-config or --delete-config", file=sys.stderr)
        return WRONG_USAGE
    is_group = options.group or options.entity_type == "groups"
    command = ["group", "config"] if is_group else ["topic", options.action]
    name = options.entity_name or options.topic or options.group
    return _run(options, *command, *changes, names=[name])


def _add_producer_options(parser: ArgumentParser) -> None:
    parser.add_argument("--topic", type=_name, required=True)
    _add_properties(parser, "--reader-property", READER_PROPERTIES)


def _produce(options: Namespace) -> int:
    properties = READER_PROPERTIES | dict(options.properties)
    command = ["produce"]
    if properties["parse.key"].lower() == "true":
        command += ["--key-delimiter", properties["key.separator"].replace("\\", "\\\\")]
    return _run(options, *command, names=[options.topic])


def _add_consumer_options(parser: ArgumentParser) -> None:
    parser.add_argument("--topic", type=_name, required=True)
    parser.add_argument("--group", type=_name)
    parser.add_argument("--from-beginning", action="store_true")
    parser.add_argument("--max-messages", type=int, default=-1)
    parser.add_argument("--timeout-ms", type=int, default=-1)
    parser.add_argument("--isolation-level", choices=ISOLATION, default="read_uncommitted")
    _add_properties(parser, "--formatter-property", console_consumer.PROPERTIES)


def _add_cluster_options(parser: ArgumentParser) -> None:
    parser.add_argument("action", choices=["cluster-id"])


def _cluster_id(options: Namespace) -> int:
    return _print_names(_names(options, "cluster-info"), "Cluster ID: ")


def _add_nothing(parser: ArgumentParser) -> None:
    """Add no options: kafka-broker-api-versions has none of its own."""


_TOOLS: Final[Mapping[str, tuple[Callable[[ArgumentParser], None], Callable[[Namespace], int]]]] = {
    "kafka-topics": (_add_topic_options, _topics),
    "kafka-consumer-groups": (_add_group_options, partial(_groups, ["classic", "consumer"])),
    "kafka-share-groups": (_add_group_options, partial(_groups, ["share"])),
    "kafka-configs": (_add_config_options, _configs),
    "kafka-console-producer": (_add_producer_options, _produce),
    "kafka-console-consumer": (_add_consumer_options, console_consumer.consume),
    "kafka-broker-api-versions": (_add_nothing, lambda options: _run(options, "topic", "list")),
    "kafka-cluster": (_add_cluster_options, _cluster_id),
}
"""For each tool: the function that adds its options, and the one that runs it."""


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
