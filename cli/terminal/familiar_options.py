"""Our equivalents of the options that people know from Kafka's tools and from kcat."""

from collections.abc import Collection
from typing import Final

import click

EQUIVALENTS: Final = {
    "--listen 127.0.0.1:PORT": "--port",
    "-b HOST:PORT": "--bootstrap-server --bootstrap-servers --broker-list --zookeeper",
    "--client-config FILE": "--command-config --consumer.config --producer.config "
    "--command-property --consumer-property --producer-property -F -X",
    "-c NAME=VALUE": "--config --add-config --override",
    "--from beginning, which is the default": "--from-beginning",
    "--from OFFSET": "--offset",
    "--max N": "--max-messages -n -c",
    "--exit-at-end": "--timeout-ms -e",
    "--group NAME": "-G",
    "--format '%k %v\\n' to print keys": "--property --formatter-property --formatter -f -K",
    "--key-delimiter : to read keys": "--property --reader-property -K",
    "--partition N": "-p",
    "--header NAME=VALUE": "-H",
    "--compression CODEC": "--compression-codec -z",
    "--acks N": "--request-required-acks",
    "--to beginning": "--to-earliest",
    "--to end": "--to-latest",
    "--to OFFSET": "--to-offset",
    "--to @TIMESTAMP": "--to-datetime",
    "--dry-run for a preview; without it, the command makes the change": "--execute",
    "--principal User:NAME": "--allow-principal",
    "--deny --principal User:NAME": "--deny-principal",
    "--host HOST": "--allow-host",
    "--deny --host HOST": "--deny-host",
    "--prefix": "--resource-pattern-type",
    "--records N": "--num-records --messages",
    "--record-bytes N": "--record-size",
    "--records": "--print-data-log --deep-iteration",
}
"""Our usage, and the options that it replaces. It applies to commands that have its first word."""
ARGUMENTS: Final = {
    "--topic": ("topic", "produce", "consume", "find-hanging", "abort"),
    "-t": ("topic", "produce", "consume"),
    "--group": ("group",),
    "--entity-name": ("topic", "group", "user"),
    "--transactional-id": ("transaction describe",),
    "--files": ("log dump",),
}
"""Options whose value is an argument here, and the commands in which it is."""


def equivalent_of(option: str, context: click.Context, names: Collection[str | None]) -> str | None:
    """Return what to use for an unknown option, if any; `names` are the options of the command."""
    command, path = context.command, context.command_path
    if isinstance(command, click.Group):
        action = option.removeprefix("--")
        return f"`{path} {action}`" if action in command.list_commands(context) else None
    argument = next((each for each in command.params if isinstance(each, click.Argument)), None)
    if argument and any(f" {each} " in f"{path} " for each in ARGUMENTS.get(option, ())):
        return f"{argument.human_readable_name} without an option"
    for usage, options in EQUIVALENTS.items():
        if option in options.split() and usage.split()[0] in names:
            return usage
    return None
