"""The configs with which the topics of workers and of the registry keep their records. PURE."""

import math
from collections.abc import Mapping
from typing import Final

from ...protocol.claims import is_task_name
from ...protocol.topic_names import SCHEMAS_TOPIC
from ...worker import LOG_SUFFIX
from .names import QueueNames, is_delay_name, owned_by, owner_of

POLICY: Final = "cleanup.policy"
LIMITS: Final = ("retention.ms", "retention.bytes")


def needed_configs(topic: str) -> dict[str, str]:
    """Return the values without which a topic would lose records that are still needed.

    Dead letters and receipts are of jobs that have ended, so users may limit their retention.
    """
    if topic == SCHEMAS_TOPIC:
        return {POLICY: "compact"}
    if _has_waiting_jobs(topic) or topic.endswith(LOG_SUFFIX):
        return {POLICY: "delete", **dict.fromkeys(LIMITS, "-1")}
    if (queue := owner_of(topic)) is None:
        return {}
    owned = owned_by(QueueNames(queue).topic)
    return {POLICY: "compact" if topic in (owned.schedules, owned.hooks) else "delete"}


def deletes_more(config: str, new: str | None, old: str) -> bool:
    """Return whether a new value of POLICY or of a limit can delete records that the old one keeps.

    None stands for the cluster's default, which may be any value, now or later.
    """
    if new is None:
        return True
    if config == POLICY:
        return not _policies(new) <= _policies(old)
    return _limit(new) < _limit(old)


def retention_warnings(topic: str, configs: Mapping[str, str]) -> list[str]:
    """Return the warnings for the configs of a new topic; some hosted clusters demand a limit."""
    return [
        f"a retention limit on topic {topic} deletes jobs that have not run yet; "
        f"to keep them, set {name}=-1"
        for name, value in configs.items()
        if name in LIMITS and _has_waiting_jobs(topic) and deletes_more(name, value, "-1")
    ]


def _has_waiting_jobs(topic: str) -> bool:
    return is_task_name(topic) or is_delay_name(topic)


def _policies(text: str) -> set[str]:
    return set(text.replace(",", " ").split())


def _limit(text: str) -> float:
    """A negative number means no limit. An invalid text counts as the lowest one."""
    try:
        return math.inf if int(text) < 0 else int(text)
    except ValueError:
        return -1
