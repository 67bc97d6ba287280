"""Reads a position from the command line, and warns if its time may be meant as local time."""

from datetime import datetime

import click

from ...client.administration.start_position import StartPosition
from .start_position import parse_start_position


def read_position(text: str) -> StartPosition:
    """Parse the value of an option such as --from; raises ValueError with a sentence."""
    position = parse_start_position(text)
    if text.startswith("@") and not text[1:].isdecimal():
        _warn_of_missing_zone(datetime.fromisoformat(text[1:]))
    return position


def _warn_of_missing_zone(time: datetime) -> None:
    """People paste times from log lines and the web UI, which show the local time."""
    try:
        local = time.astimezone()
    except (ValueError, OverflowError, OSError):  # in the year 9999, or on Windows near 1970
        return
    if time.tzinfo is None and local.utcoffset():
        click.echo(
            f"warning: {time} has no time zone, so it is taken as UTC; "
            f"for your local time, write @{local.isoformat()}",
            err=True,
        )
