"""Which options a topic needs, so that it keeps and accepts as much as its source. PURE.

Both sides are given by their effective options, which include those that brokers set. A limit of
the destination is never lowered, and an option that either side lacks is not compared.
"""

import math
from collections.abc import Iterable, Mapping
from typing import Final

POLICY: Final = "cleanup.policy"
LIMITS_BY_POLICY: Final = {
    "delete": ("retention.ms", "retention.bytes"),
    "compact": ("delete.retention.ms", "min.compaction.lag.ms"),
}
RECORD_LIMITS: Final = (
    "max.message.bytes",
    "max.decompressed.message.bytes",
    "message.timestamp.before.max.ms",
    "message.timestamp.after.max.ms",
)

type Options = Mapping[str, str | None]


def needed_to_keep(source: Options, destination: Options) -> dict[str, str | None]:
    """Return the source's options without which the destination would delete records sooner."""
    needed: dict[str, str | None] = {}
    expires = any(retention(destination, each) < math.inf for each in LIMITS_BY_POLICY["delete"])
    in_effect = {"delete": expires, "compact": has_policy(destination, "compact")}
    if any(applies and not has_policy(source, policy) for policy, applies in in_effect.items()):
        needed[POLICY] = source[POLICY]
    for policy, limits in LIMITS_BY_POLICY.items():
        if has_policy({**destination, **needed}, policy):
            needed |= _higher(source, destination, limits)
    return needed


def needed_to_accept(source: Options, destination: Options) -> dict[str, str | None]:
    """Return the source's options without which the destination would refuse more records."""
    return _higher(source, destination, RECORD_LIMITS)


def has_policy(options: Options, policy: str) -> bool:
    """Return whether a topic's cleanup policy includes "delete" or "compact"."""
    return policy in (options.get(POLICY) or "")


def retention(options: Options, name: str) -> float:
    """Return a topic's "retention.ms" or "retention.bytes"; infinity if it deletes nothing."""
    return _limit(options.get(name)) if has_policy(options, "delete") else math.inf


def _higher(source: Options, destination: Options, names: Iterable[str]) -> dict[str, str | None]:
    known = (name for name in names if source.get(name))
    return {e: source[e] for e in known if _limit(source[e]) > _limit(destination.get(e))}


def _limit(value: str | None) -> float:
    return int(value) if value and int(value) >= 0 else math.inf
