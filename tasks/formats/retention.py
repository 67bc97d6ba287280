"""The warning about a retention limit on a topic in which jobs wait. PURE."""

from collections.abc import Mapping
from typing import Final

from ...protocol.claims import is_task_name
from .names import is_delay_name

LIMITS: Final = ("retention.ms", "retention.bytes")


def warning_about(topic: str, config: str) -> str | None:
    """Return a warning if this config of the topic can delete waiting or delayed jobs."""
    if config not in LIMITS or not (is_task_name(topic) or is_delay_name(topic)):
        return None
    return (
        f"a retention limit on topic {topic} deletes jobs that have not run yet; "
        f"to keep them, set {config}=-1"
    )


def retention_warnings(topic: str, changes: Mapping[str, str | None]) -> list[str]:
    """Return the warnings for new values of a topic's configs.

    None restores the cluster's default, which may be a limit. A negative value is unlimited.
    """
    limited = (name for name, value in changes.items() if not (value or "").strip().startswith("-"))
    return [warning for name in limited if (warning := warning_about(topic, name))]
