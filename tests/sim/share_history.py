"""What happened to the records of the share group, and the checks of it.

    redelivered     a fetch that arrived after a confirmed acceptance or rejection got the record
    overdelivered   a record was delivered more often than the limit allows
    abandoned       a record was neither accepted nor rejected, nor delivered until its limit
    no letter       a record that was given up is not in the dead letter topic
    wrong letter    a record has a dead letter without a reason, or one with another value
    misdelivered    a member got a record that is not in the topic, or was aborted

An acknowledgement with an error may have counted. Deliveries are noted in the brokers, because a
response can be lost.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from math import inf
from typing import NamedTuple

type Place = tuple[int, int]
"""Partition and offset."""


class Delivery(NamedTuple):
    """A broker has locked a record for a fetch that arrived at `asked_s`."""

    place: Place
    count: int
    asked_s: float


@dataclass(slots=True)
class Acknowledgement:
    """A member has accepted, released or rejected a record, or renewed its lock."""

    place: Place
    kind: str
    confirmed_s: float = inf


@dataclass(slots=True)
class ShareHistory:
    """All deliveries and acknowledgements, and the topics when the group has finished."""

    delivery_limit: int = 0
    deliveries: list[Delivery] = field(default_factory=list)
    received: list[tuple[Place, bytes]] = field(default_factory=list)
    """The records that the members' programs got."""
    acknowledgements: list[Acknowledgement] = field(default_factory=list)
    final: dict[Place, bytes] = field(default_factory=dict)
    """The records that a consumer with the group's isolation level reads at the end."""
    letters: list[tuple[Place, bytes]] | None = None
    """The origin and the value of each dead letter; None without a dead letter topic."""

    def counts(self) -> Counter[str]:
        """Return the numbers of confirmed acknowledgements by kind, and of other events."""
        counts = Counter(each.kind for each in self.acknowledgements if each.confirmed_s < inf)
        counts["last delivery"] = sum(each.count == self.delivery_limit for each in self.deliveries)
        counts["dead letter"] = len(self.letters or ())
        return counts

    def acknowledged(self, kind: str) -> set[Place]:
        """Return the records that may have been acknowledged in this way."""
        return {each.place for each in self.acknowledgements if each.kind == kind}

    def may_be_given_up(self) -> set[Place]:
        """Return the records that were rejected, or delivered until the limit."""
        at_limit = {each.place for each in self.deliveries if each.count >= self.delivery_limit}
        return at_limit | self.acknowledged("reject")


def check_shares(history: ShareHistory) -> list[str]:
    """Return all violations."""
    checks = redelivered, overdelivered, unfinished, wrong_letters, misdelivered
    return [sentence for check in checks for sentence in check(history)]


def redelivered(history: ShareHistory) -> Iterator[str]:
    """Yield deliveries of records that were finished."""
    finished_s: dict[Place, float] = {}
    for each in history.acknowledgements:
        if each.kind in ("accept", "reject"):
            finished_s[each.place] = min(each.confirmed_s, finished_s.get(each.place, inf))
    for place, _, asked_s in history.deliveries:
        if asked_s > finished_s.get(place, inf):
            yield f"redelivered: {place} at {asked_s:.6f}, finished at {finished_s[place]:.6f}"


def overdelivered(history: ShareHistory) -> Iterator[str]:
    """Yield deliveries beyond the limit."""
    for place, count, _ in history.deliveries:
        if count > history.delivery_limit:
            yield f"overdelivered: {place} has {count} deliveries of {history.delivery_limit}"


def unfinished(history: ShareHistory) -> Iterator[str]:
    """Yield records that no member has accepted, unless they were given up as they should be."""
    given_up, lettered = history.may_be_given_up(), dict(history.letters or ())
    for place in sorted(history.final.keys() - history.acknowledged("accept")):
        if place not in given_up:
            yield f"abandoned: {place} was neither accepted nor given up"
        elif history.letters is not None and place not in lettered:
            yield f"no letter: {place} was given up"


def wrong_letters(history: ShareHistory) -> Iterator[str]:
    """Yield dead letters that should not exist, or are not a copy of their record."""
    given_up = history.may_be_given_up()
    for place, value in history.letters or ():
        if place not in given_up:
            yield f"wrong letter: {place} was not given up"
        elif value != history.final.get(place):
            yield f"wrong letter: {place} has {history.final.get(place)!r}, its letter {value!r}"


def misdelivered(history: ShareHistory) -> Iterator[str]:
    """Yield records that members got, and that differ from those at the end."""
    for place, value in history.received:
        if value != (final := history.final.get(place)):
            yield f"misdelivered: a member got {value!r} at {place}, which has {final!r}"
