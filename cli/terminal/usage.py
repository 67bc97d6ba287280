"""Messages for wrong usage: one sentence with the mistake, the remedy, and a pointer to --help.

`main` imports this module only after an error.
"""

from difflib import get_close_matches
from typing import Final

import click

from .familiar_options import equivalent_of

MIN_SIMILARITY: Final = 0.8
"""Enough for a typing error. With its lower limit, click suggests --output for --group."""
OPTIONS_OF_COMMANDS: Final = {
    "-b": "-b HOST:PORT",
    "--bootstrap": "-b HOST:PORT",
    "--bootstrap-server": "-b HOST:PORT",
    "-o": "-o json",
    "--output": "-o json",
}
"""Options that come after the command, and an example of each."""
REMEDY_FOR_EXTRA_ARGUMENTS: Final = (
    ": a value with spaces needs quotes, and the value of an option needs the option's name"
)


def sentence(error: click.UsageError) -> str:
    """Return the error on one line."""
    context = error.ctx
    message = " ".join(error.format_message().split()).rstrip(".")
    if isinstance(error, click.NoSuchOption):
        message = _unknown_option(error)
    elif message.startswith("Got unexpected extra argument"):
        message += REMEDY_FOR_EXTRA_ARGUMENTS
    elif message.startswith("No such command") and "Did you mean" not in message:
        message += _commands_of(context)
    message = message.replace("valid integer range", "valid integer")
    command = context.command_path if context is not None else "minikafka"
    return f"{message} (see {command} --help)"


def _unknown_option(error: click.NoSuchOption) -> str:
    """Return the message for an unknown option; hidden options are never suggested."""
    name, context = error.option_name, error.ctx
    message = f"No such option {name!r}"
    if context is None:
        return message
    if isinstance(context.command, click.Group) and name in OPTIONS_OF_COMMANDS:
        example = f"minikafka topic list {OPTIONS_OF_COMMANDS[name]}"
        return f"Option {name!r} comes after the command, as in `{example}`"
    visible = [each for each in context.command.params if not getattr(each, "hidden", False)]
    names = {option for each in visible for option in (each.name, *each.opts)} | {"--help"}
    if usage := equivalent_of(name, context, names):
        return f"{message}. Use {usage}"
    possible = [each for each in error.possibilities or () if each in names]
    similar = get_close_matches(name, possible, cutoff=MIN_SIMILARITY)
    suggestions = [repr(each) for each in possible if each in similar or each.startswith(name)]
    return f"{message}. Did you mean {' or '.join(suggestions)}?" if suggestions else message


def _commands_of(context: click.Context | None) -> str:
    """Return the list of a group's commands, but not for `minikafka` itself, which has many."""
    if context is None or context.parent is None or not isinstance(context.command, click.Group):
        return ""
    return f"; use {', '.join(context.command.list_commands(context))}"
