"""Reads the option `-c KEY=VALUE` of the commands for nodes, topics and groups."""

from collections.abc import Iterable

import click


def read_pairs(pairs: Iterable[str]) -> dict[str, str]:
    """Return the options in KEY=VALUE texts; raises click.BadParameter."""
    options: dict[str, str] = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not equals or not name.strip():
            raise click.BadParameter(f"-c takes KEY=VALUE, not {pair!r}")
        options[name.strip()] = value.strip()
    return options
