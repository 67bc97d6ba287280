"""Gives a time that was read from JSON the zone that it had in its sender."""

from datetime import datetime, time
from zoneinfo import ZoneInfo


def in_zone(value: datetime | time, zone: ZoneInfo) -> datetime | time:
    """Return the same time in a zone, unless a validator has chosen another offset or zone."""
    from pydantic_core import TzInfo

    if isinstance(value.tzinfo, ZoneInfo):
        return value
    # `astimezone` would move a time that the clocks skip in spring.
    for fold in 0, 1:
        if (found := value.replace(tzinfo=zone, fold=fold)).utcoffset() == value.utcoffset():
            return found
    if isinstance(value, datetime) and isinstance(value.tzinfo, TzInfo):
        return value.astimezone(zone)  # The sender had other rules for the zone.
    return value
