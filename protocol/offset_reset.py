"""The reset strategy "by_duration:PT1H" of consumers and share groups (KIP-1106). PURE."""

import re
from typing import Final

BY_DURATION: Final = (
    r"by_duration:(?i:P(?=.)(?:(\d{1,18})D)?"
    r"(?:T(?=.)(?:(\d{1,18})H)?(?:(\d{1,18})M)?(?:(\d{1,18}(?:[.,]\d*)?)S)?)?)"
)
"""The strategy, with a duration in ISO 8601 as in Java. Groups: days, hours, minutes, seconds."""


def duration_ms(strategy: str) -> int | None:
    """Return how far back a strategy starts; None if it is not a valid "by_duration:…"."""
    found = re.fullmatch(BY_DURATION, strategy)
    if found is None:
        return None
    days, hours, minutes, seconds = (float(each.replace(",", ".")) for each in found.groups("0"))
    return round((((days * 24 + hours) * 60 + minutes) * 60 + seconds) * 1000)
