"""`-c` and `--delete-config`: the changes of the options of a topic, a group or a broker."""

from collections.abc import Callable, Sequence
from difflib import get_close_matches
from typing import Any

import click

from ...client.admin import AdminClient, ConfigChange, ConfigResource
from ...client.administration.configs import AlterConfigOperation
from ..failure import Failure
from ..pairs import read_pairs


def change_options[F: Callable[..., Any]](noun: str) -> Callable[[F], F]:
    """Add the arguments `pairs` and `deleted` to a command for a topic, a group or a broker."""
    pairs = click.option(
        "-c", "pairs", metavar="KEY=VALUE", multiple=True, help=f"Set an option of the {noun}."
    )
    deleted = click.option(
        "--delete-config",
        "deleted",
        metavar="KEY",
        multiple=True,
        help="Reset an option to its default.",
    )
    return lambda command: pairs(deleted(command))


def read_changes(pairs: tuple[str, ...], deleted: Sequence[str]) -> list[ConfigChange]:
    """Return the changes that the arguments describe; raises click.UsageError."""
    changes = [ConfigChange(option, value) for option, value in read_pairs(pairs).items()]
    return changes + [ConfigChange(each, None, AlterConfigOperation.DELETE) for each in deleted]


async def check_deleted(
    admin: AdminClient, resource: ConfigResource, changes: Sequence[ConfigChange]
) -> None:
    """Raise Failure for an unknown option: brokers ignore it in a request to reset options."""
    names = [each.name for each in changes if each.operation is AlterConfigOperation.DELETE]
    known = (await admin.describe_configs([resource]))[resource] if names else {}
    for name in names:
        if name not in known:
            nearest = get_close_matches(name, known, n=1)
            hint = f"; did you mean {nearest[0]!r}?" if nearest else ""
            raise Failure(f"unknown option {name!r}{hint}")
