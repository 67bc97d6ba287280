"""`minikafka config`: the options of nodes, topics and groups, with defaults and meanings.

The texts come from their declarations in broker/ and from the table DIFFERENCES at the end of this
file, which docs/not-implemented.md has as well. An option that is not in that table has the same
name, unit, meaning and default as in Kafka. `list` and `explain` connect to no broker. `minikafka
config broker`, `minikafka topic describe` and `minikafka group config` show the options in force.
"""

from typing import Any, Final, NamedTuple

import click

from ...broker.config.broker import GROUP_LIMITS, BrokerConfig, CoarseTimes
from ...broker.config.group import GroupConfig
from ...broker.config.options import OptionRule, option_rules, option_text, unknown_option
from ...broker.config.topic import TopicConfig
from ..admin.broker_config import broker
from ..command import output_option
from ..node.node_options import ENVIRONMENT_PREFIX
from ..terminal.table import show

LIST_COLUMNS: Final = ("option", "of", "default", "meaning")
NODE: Final = "node"
TOPIC: Final = "topic"
GROUP: Final = "group"
_LABEL_WIDTH: Final = 14


class Option(NamedTuple):
    """An option of nodes, topics or groups; some names exist for both nodes and topics."""

    name: str
    scope: str
    rule: OptionRule


@click.group()
def config() -> None:
    """Explain options, and change those of running brokers.

    \b
    Example:
      minikafka config explain log.segment.bytes
    """


config.add_command(broker)


@config.command("list")
@output_option
def list_(output: str) -> None:
    """List all options with their defaults and meanings.

    \b
    Example:
      minikafka config list
    """
    rows = ((each.name, each.scope, _default(each), _meaning(each)) for each in _options())
    show(output, LIST_COLUMNS, rows)


@config.command()
@click.argument("name")
@output_option
def explain(name: str, output: str) -> None:
    """Show the meaning, values and default of an option.

    The output also names the differences from Kafka.

    \b
    Examples:
      minikafka config explain retention.ms
      minikafka config explain socket.request.max.bytes -o json
    """
    found = [each for each in _options() if each.name == name]
    if not found:
        raise click.UsageError(
            unknown_option(name, dict.fromkeys(each.name for each in _options()))
        )
    for index, each in enumerate(found):
        facts = _facts(each)
        if output == "json":
            show(output, tuple(facts), [tuple(facts.values())])
            continue
        click.echo(("\n" if index else "") + f"{name} ({each.scope} option): {_meaning(each)}")
        for label, fact in facts.items():
            if label not in ("option", "of", "meaning") and fact is not None:
                click.echo(f"  {label.replace('_', ' '):<{_LABEL_WIDTH}}{fact}")


def _options() -> list[Option]:
    """Return all options, those of nodes first."""
    classes = (
        (NODE, BrokerConfig),
        (NODE, CoarseTimes),
        (TOPIC, TopicConfig),
        (GROUP, GroupConfig),
    )
    return [
        Option(name, scope, rule)
        for scope, config_class in classes
        for name, rule in option_rules(config_class).items()
    ]


def _facts(option: Option) -> dict[str, str | None]:
    """Return all facts about an option by their JSON keys; a missing fact is None."""
    name, scope, rule = option
    difference = next((each for each in DIFFERENCES if name in each.options), None)
    return {
        "option": name,
        "of": scope,
        "meaning": _meaning(option),
        "type": _type(rule),
        "values": _values(rule),
        "default": _default(option),
        "set_by": _set_by(option),
        "overridden_by": _overridden_by(option),
        "kafka": None if difference is None else difference.kafka,
        "here": None if difference is None else difference.here,
        "why": None if difference is None else difference.why,
    }


def _meaning(option: Option) -> str:
    """Return the meaning, and the reason if the option has no effect."""
    reason = option.rule.no_effect
    return option.rule.meaning + (f" (no effect: {reason})" if reason else "")


def _type(rule: OptionRule) -> str:
    if rule.is_list:
        return "list, with commas"
    kinds: dict[type[Any], str] = {bool: "true or false", int: "whole number", float: "number"}
    return kinds.get(type(rule.default), "text")


def _values(rule: OptionRule) -> str | None:
    """Return the valid values, or None if every value of the type is valid."""
    if rule.only_default:
        return f"{option_text(rule.default)}: {rule.only_default}"
    if rule.inherits in GROUP_LIMITS:
        return " to ".join(GROUP_LIMITS[rule.inherits])
    if rule.form is not None:
        return rule.form.words
    if rule.choices:
        return ", ".join(rule.choices)
    if isinstance(rule.default, float):
        return "0 to 1"
    if rule.minimum is None and rule.maximum is None:
        return None
    least = "" if rule.minimum is None else f"{rule.minimum} "
    return f"from {least}on" if rule.maximum is None else f"{least}to {rule.maximum}"


def _default(option: Option) -> str:
    """Return the default, which for many options of a topic or group is an option of the node."""
    if option.rule.inherits and not option.rule.no_effect:
        return f"the node's {option.rule.inherits}"
    return option_text(option.rule.default) or "empty"


def _set_by(option: Option) -> str:
    """Return a text that says how to set the option: by command, variable or file."""
    if option.scope == TOPIC:
        return f"minikafka topic alter NAME -c {option.name}=VALUE"
    if option.scope == GROUP:
        return f"minikafka group config NAME -c {option.name}=VALUE"
    variable = ENVIRONMENT_PREFIX + option.name.upper().replace(".", "_")
    running = (
        "; on a running node also by minikafka config broker" if option.rule.is_dynamic else ""
    )
    return f"minikafka serve -c {option.name}=VALUE, {variable}, a file{running}"


def _overridden_by(option: Option) -> str | None:
    """Return the option of a topic or group whose default is this option of the node."""
    heirs = (each for each in _options() if each.rule.inherits == option.name)
    heir = next(heirs, None) if option.scope == NODE else None
    return heir and f"a {heir.scope}'s {heir.name}"


class Difference(NamedTuple):
    """An option in Kafka, the same option here, and the reason for the difference; in Markdown."""

    options: tuple[str, ...]
    kafka: str
    here: str
    why: str


DIFFERENCES: Final = (
    Difference(
        ("listen",),
        "`listeners`; default: all interfaces",
        "`listeners`, or `listen` for one; default: 127.0.0.1",
        "other addresses need TLS with authentication, or `insecure.listen`",
    ),
    Difference(
        ("advertise",),
        "`advertised.listeners`; default: the address of `listeners`, or the host name",
        "the same, or `advertise` for one; default: the address at which the connection arrived; "
        "in a cluster that of the listener",
        "works on one machine and in a local network without configuration",
    ),
    Difference(
        ("follower.replication.throttled.rate",),
        "unlimited; applies to the replicas listed in each topic",
        "0: unlimited; applies to the replicas that a reassignment adds",
        "the controller knows these replicas",
    ),
    Difference(
        ("controller.listen",),
        "`controller.listener.names`, Kafka's own protocol",
        "an address; messages in msgpack; clients can only read",
        "the few messages between nodes are easy to read",
    ),
    Difference(
        ("voters",),
        "`controller.quorum.voters`, or a quorum that can change (KIP-853)",
        "ID@HOST:PORT,…; the list changes only from one voter to several",
        "a fixed quorum is simpler",
    ),
    Difference(
        ("join",),
        "`controller.quorum.bootstrap.servers`",
        "controller addresses, from which the node gets the list of voters",
        "one address is enough to join",
    ),
    Difference(
        ("cluster.secret.file",),
        "TLS and SASL",
        "a secret that all nodes share",
        "nodes authenticate each other without certificates",
    ),
    Difference(
        ("ssl.keystore.location", "ssl.truststore.location"),
        "JKS, PKCS#12 or PEM; renewed through AlterConfigs",
        "PEM; renewed by replacing the file",
        "Python loads only PEM",
    ),
    Difference(
        ("sasl.enabled.mechanisms",),
        "GSSAPI; PLAIN checks only the users in `sasl.jaas.config`",
        "SCRAM-SHA-256 and SCRAM-SHA-512; PLAIN also checks the users of SCRAM",
        "one password works with every client",
    ),
    Difference(
        ("sasl.first.user.file",),
        "`kafka-storage format --add-scram`",
        "a file with NAME:PASSWORD",
        "a data directory needs no formatting",
    ),
    Difference(
        ("route",),
        "no such option",
        "the addresses of fault proxies between nodes",
        "tests interrupt the connection between two nodes",
    ),
    Difference(
        ("default.replication.factor",),
        "1",
        "3, but at most the number of nodes",
        "a cluster of three nodes keeps three copies without configuration",
    ),
    Difference(
        ("min.insync.replicas",),
        "1",
        "2 for new topics with three or more replicas, otherwise 1",
        "the loss of one node loses no acknowledged record",
    ),
    Difference(
        ("broker.heartbeat.interval.ms",),
        "2 s",
        "500 ms",
        "a failed node is replaced sooner",
    ),
    Difference(
        ("broker.session.timeout.ms",),
        "9 s",
        "6 s",
        "a failed node is replaced sooner",
    ),
    Difference(
        ("controller.quorum.fetch.timeout.ms",),
        "2 s",
        "1 s, and a random time of up to as much again",
        "a failed controller is replaced sooner",
    ),
    Difference(
        ("controller.quorum.request.timeout.ms",),
        "2 s",
        "1 s for a vote and 500 ms for a fetch",
        "it grows with the election timeout and the fetch timeout",
    ),
    Difference(
        ("controller.quorum.retry.backoff.ms",),
        "20 ms",
        "50 ms",
        "a node without a controller takes less CPU time",
    ),
    Difference(("metadata.log.segment.bytes",), "1 GiB", "1 MiB", "a start scans less"),
    Difference(
        ("metadata.log.max.record.bytes.between.snapshots",),
        "20 MiB",
        "256 KiB",
        "a start replays less",
    ),
    Difference(
        ("replica.lag.time.max.ms",),
        "30 s",
        "10 s",
        "the nodes of a small cluster have fast connections",
    ),
    Difference(
        ("replica.fetch.backoff.ms",),
        "1 s",
        "100 ms",
        "the nodes of a small cluster have fast connections",
    ),
    Difference(
        ("data.dir",),
        "`log.dirs`: several directories; default: `/tmp/kafka-logs`",
        "one directory; default: `minikafka-data/node-N`",
        "many systems empty `/tmp` at boot",
    ),
    Difference(
        ("flush",),
        "the operating system decides when to write, or `log.flush.*`",
        "`fsync`: records are on disk before they are acknowledged with `acks=all`",
        "a standalone node has no other copy",
    ),
    Difference(
        ("insecure.listen", "log.format", "log.level"),
        "no such option; logging has its own configuration file",
        "options like all others",
        "all settings are in one place",
    ),
    Difference(
        ("socket.request.max.bytes",),
        "100 MiB",
        "16 MiB",
        "the largest batch is 1 MiB by default",
    ),
    Difference(
        ("queued.max.request.bytes",),
        "unlimited",
        "128 MiB",
        "limits the use of memory",
    ),
    Difference(
        ("max.connections",),
        "unlimited",
        "10,000",
        "limits the use of file descriptors",
    ),
    Difference(
        ("log.segment.bytes", "segment.bytes"),
        "at least 1 MiB, since Kafka 4.0",
        "at least 14 bytes",
        "tests and tutorials use small segments",
    ),
    Difference(
        ("log.flush.offset.checkpoint.interval.ms",),
        "60 s",
        "5 s",
        "log recovery reads less",
    ),
    Difference(
        ("group.initial.rebalance.delay.ms",),
        "3 s",
        "100 ms",
        "members on one machine start almost at once, so a short wait is enough",
    ),
    Difference(
        ("offsets.retention.minutes",),
        "7 days",
        "unlimited, unless there are very many unused groups",
        "a program that runs once a month neither repeats nor skips records",
    ),
    Difference(
        ("offsets.topic.num.partitions", "offsets.topic.segment.bytes"),
        "50 partitions, segments of 100 MiB",
        "8 partitions, segments of 16 MiB",
        "fewer files, and a faster start",
    ),
    Difference(
        ("transaction.state.log.num.partitions", "transaction.state.log.segment.bytes"),
        "50 partitions, segments of 100 MiB",
        "8 partitions, segments of 16 MiB",
        "fewer files, and a faster start",
    ),
    Difference(
        (
            "share.coordinator.state.topic.num.partitions",
            "share.coordinator.state.topic.segment.bytes",
        ),
        "50 partitions, segments of 100 MiB",
        "8 partitions, segments of 16 MiB",
        "fewer files, and a faster start",
    ),
    Difference(
        ("consumer.assignment.interval.ms", "share.assignment.interval.ms"),
        "1 s",
        "no effect",
        "members get their partitions sooner",
    ),
    Difference(
        ("transaction.abort.timed.out.transaction.cleanup.interval.ms",),
        "10 s",
        "1 s",
        "readers wait less for the transaction of a producer that has failed",
    ),
)
