"""Reads a position from the command line, and refuses a time that is ambiguous."""

import time
from contextlib import suppress
from datetime import datetime
from typing import cast

import click

from ...client.administration.start_position import AtTime, StartPosition
from .start_position import AGO, parse_start_position


def read_position(text: str) -> StartPosition:
    """Parse the value of an option such as --from; raises ValueError with a sentence."""
    position = parse_start_position(text, int(time.time() * 1000))
    if text.startswith("@") and not text[1:].isdecimal():
        _check_zone(datetime.fromisoformat(text[1:]))
    return position


def read_time_ms(
    context: click.Context, parameter: click.Parameter, value: str | None
) -> int | None:
    """Parse the value of an option that takes only a time, so that the @ is optional."""
    if value is None:
        return None
    try:
        text = value if AGO.fullmatch(value) else f"@{value.removeprefix('@')}"
        return cast(AtTime, read_position(text)).time_ms
    except ValueError as error:
        raise click.BadParameter(str(error)) from error


def _check_zone(given: datetime) -> None:
    """Log lines and the web UI show the local time, but other programs often show UTC."""
    if given.tzinfo is not None or time.timezone == time.altzone == 0:
        return
    remedy = f"@{given.isoformat()}Z for UTC"
    with suppress(ValueError, OverflowError, OSError):  # in the year 9999, or on Windows near 1970
        remedy = f"@{given.astimezone().isoformat()} for your local time, or {remedy}"
    raise ValueError(f"{given} has no time zone: write {remedy}")
