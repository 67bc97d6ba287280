r"""Regular expressions with the syntax and the linear time of Kafka's (RE2/J). PURE.

Clients may send any expression. Python's `re` gives some of them another meaning, and needs
exponential time for others, which would block the broker. This matcher follows all alternatives at
once (Thompson, 1968), so that it reads each character of the text once:

    a(b|cd)*      state  1 ─a─> 2 ─b─> 2
                                2 ─c─> 3 ─d─> 2      the text matches if it ends in state 2

An expression has to match the whole text. `\d`, `\s`, `\w`, `\b` and `[[:alpha:]]` know only ASCII.
Left out: Unicode classes such as `\p{Greek}`, which are refused.
"""

import re
import string
from collections.abc import Callable, Iterable
from functools import cache, lru_cache, partial
from typing import NamedTuple

MAX_CHARACTERS = 1_000
MAX_REPETITIONS = 1_000
"""The largest number in `{m,n}`, as in RE2."""
MAX_STATES = 2_000
"""Limits the time for each character. An expression has at most one state for each of its
characters, and one more, but repetitions such as `(a{100}){100}` multiply them."""
_LAST_WITH_CASE = 0x1FFFF
_WORD = frozenset(string.ascii_letters + string.digits + "_")

_REPETITION = re.compile(r"(?:([*+?])|\{(0|[1-9][0-9]*)(,(?:0|[1-9][0-9]*)?)?\})\??")
_REPETITIONS = {"*": (0, None), "+": (1, None), "?": (0, 1)}
_FLAGS = re.compile(r"\(\?([imsU]*)(?:-([imsU]+))?([:)])")
_GROUP = re.compile(r"\((?:\?P?<(\w+)>|(?!\?))", re.ASCII)
_QUOTED = re.compile(r"\\Q(.*?)(?:\\E|\Z)", re.DOTALL)
_ANCHOR = re.compile(r"[$^]|\\[AzbB]")
_PERL_CLASS = re.compile(r"\\([dswDSW])")
_POSIX_CLASS = re.compile(r"\[:(\^?)(.*?):\]", re.DOTALL)
_RANGE_DASH = re.compile(r"-(?!\])")
_CODE = re.compile(r"\\(?:x([0-9A-Fa-f]{2})|x\{([0-9A-Fa-f]+)\}|(0[0-7]{0,2}|[1-7][0-7]{1,2}))")
_CHARACTER = re.compile(r"\\([afnrtv])|\\([^0-9A-Za-z])|([^\\])")
_CONTROLS = dict(zip("afnrtv", "\a\f\n\r\t\v", strict=True))
_PERL_CLASSES = {"d": "09", "s": "\t\n\f\r  ", "w": "09AZ__az"}
_POSIX_CLASSES = {
    "alnum": "09AZaz",
    "alpha": "AZaz",
    "ascii": "\x00\x7f",
    "blank": "\t\t  ",
    "cntrl": "\x00\x1f\x7f\x7f",
    "digit": "09",
    "graph": "!~",
    "lower": "az",
    "print": " ~",
    "punct": "!/:@[`{~",
    "space": "\t\r  ",
    "upper": "AZ",
    "word": "09AZ__az",
    "xdigit": "09AFaf",
}

type _Test = Callable[[str], bool]
type _Anchor = Callable[[str, str], bool]
"""Gets the characters before and after a position in the text; "" at its ends."""
_ANCHORS: dict[str, _Anchor] = {
    r"\A": lambda before, _: not before,
    r"\z": lambda _, after: not after,
    "^": lambda before, _: before in ("", "\n"),
    "$": lambda _, after: after in ("", "\n"),
    r"\b": lambda before, after: (before in _WORD) != (after in _WORD),
    r"\B": lambda before, after: (before in _WORD) == (after in _WORD),
}
_WITHOUT_LINES = {"^": r"\A", "$": r"\z"}
"""The meaning of these anchors without the flag m."""


class InvalidPattern(ValueError):
    """The regular expression is invalid, or uses a feature that is not supported."""


class Pattern:
    """A regular expression in the syntax of RE2; raises InvalidPattern."""

    def __init__(self, text: str) -> None:
        if len(text) > MAX_CHARACTERS:
            raise InvalidPattern(f"it has more than {MAX_CHARACTERS} characters")
        self._end = _State(())
        try:
            self._start = _Parser(text).parse()(self._end)
        except RecursionError:
            raise InvalidPattern("its groups are nested too deeply") from None

    def matches(self, text: str) -> bool:
        """Return whether the expression matches the whole text."""
        states, before = [self._start], ""
        for character in text:
            reached = _closure(states, before, character)
            states = [each.following[0] for each in reached if each.test and each.test(character)]
            if not states:
                return False
            before = character
        return self._end in _closure(states, before, "")


class _State:
    """Reads a character for which `test` is true, or else reads nothing where `anchor` allows."""

    __slots__ = ("anchor", "following", "test")

    def __init__(
        self,
        following: tuple[_State, ...],
        test: _Test | None = None,
        anchor: _Anchor | None = None,
    ) -> None:
        self.following = following
        self.test = test
        self.anchor = anchor


def _closure(states: Iterable[_State], before: str, after: str) -> set[_State]:
    """Return these states, and those that they reach between two characters without reading."""
    found: set[_State] = set()
    remaining = list(states)
    while remaining:
        state = remaining.pop()
        if state not in found:
            found.add(state)
            if state.test is None and (state.anchor is None or state.anchor(before, after)):
                remaining += state.following
    return found


class _Ranges(NamedTuple):
    """A set of characters; `ends` has the first and the last one of each range."""

    ends: str
    is_negated: bool = False

    def contains(self, cases: str) -> bool:
        """Return whether the set has a character; `cases` are the forms that count for it."""
        ranges = zip(self.ends[::2], self.ends[1::2], strict=True)
        found = any(first <= each <= last for first, last in ranges for each in cases)
        return found != self.is_negated


@cache
def _cases() -> dict[str, str]:
    """Return the characters that are equal if case is ignored, by their folded form."""
    cases: dict[str, str] = {}
    for character in map(chr, range(_LAST_WITH_CASE + 1)):
        if character.lower() != character.upper():
            folded = character.casefold()
            cases[folded] = cases.get(folded, "") + character
    return cases


type _Link = Callable[[_State], _State]
"""A part of an expression: gets the state after the part, and returns the first one within it.

Each call creates a state, even for a part that matches only the empty string. So MAX_STATES also
limits the number of calls.
"""


class _Parser:
    """Reads an expression from left to right, and returns a `_Link` for each of its parts."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._flags: set[str] = set()
        self._group_names: set[str] = set()
        self._state_count = 0

    def parse(self) -> _Link:
        link = self._alternatives()
        if self._next():
            raise self._invalid("there is no ( for the )")
        return link

    def _alternatives(self) -> _Link:
        links = [self._sequence()]
        while self._skip("|"):
            links.append(self._sequence())
        if len(links) == 1:
            return links[0]
        return lambda after: self._state(*(link(after) for link in links))

    def _sequence(self) -> _Link:
        links: list[_Link] = []
        while self._next() not in ("", "|", ")"):
            if repetition := self._take(_REPETITION):
                if not links:
                    raise InvalidPattern(f"there is nothing to repeat before {repetition[0]}")
                if second := self._take(_REPETITION):
                    raise InvalidPattern(f"{repetition[0]}{second[0]} repeats a repetition")
                links[-1] = partial(self._repeat, links[-1], *_limits(repetition))
            else:
                links += self._atoms()

        def link(after: _State) -> _State:
            for each in reversed(links):
                after = each(after)
            return after

        return link if links else self._state

    def _atoms(self) -> list[_Link]:
        """Read one part that can be repeated; quoted text has any number, and flags have none."""
        if self._next() == "(":
            return self._group()
        if quoted := self._take(_QUOTED):
            return [self._one_of([_Ranges(each * 2)]) for each in quoted[1]]
        if found := self._take(_ANCHOR):
            name = found[0] if "m" in self._flags else _WITHOUT_LINES.get(found[0], found[0])
            return [partial(self._state, anchor=_ANCHORS[name])]
        if self._skip("."):
            return [self._one_of([_Ranges("" if "s" in self._flags else "\n\n", is_negated=True)])]
        if self._skip("["):
            return [self._class()]
        return [self._one_of([self._perl_class() or _Ranges(self._character() * 2)])]

    def _group(self) -> list[_Link]:
        """Read a group, or flags such as `(?i)`, which apply to the rest of their group."""
        outer_flags = self._flags
        if flags := self._take(_FLAGS):
            self._flags = outer_flags.union(flags[1]).difference(flags[2] or "")
            if flags[3] == ")":
                return []
        elif not (group := self._take(_GROUP)):
            raise self._invalid("this kind of group is not supported")
        elif group[1] in self._group_names:
            raise InvalidPattern(f"two groups have the name {group[1]}")
        elif group[1]:
            self._group_names.add(group[1])
        link = self._alternatives()
        if not self._skip(")"):
            raise InvalidPattern("a ) is missing")
        self._flags = outer_flags
        return [link]

    def _class(self) -> _Link:
        """Read what follows a `[`. A `]` in the first place stands for itself."""
        is_negated = self._skip("^")
        sets: list[_Ranges] = []
        while not (sets and self._skip("]")):
            if not self._next():
                raise InvalidPattern("a ] is missing")
            sets.append(self._posix_class() or self._perl_class() or self._range())
        return self._one_of(sets, is_negated=is_negated)

    def _posix_class(self) -> _Ranges | None:
        if not (found := self._take(_POSIX_CLASS)):
            return None
        if found[2] not in _POSIX_CLASSES:
            raise InvalidPattern(f"there is no class {found[0]}")
        return _Ranges(_POSIX_CLASSES[found[2]], bool(found[1]))

    def _perl_class(self) -> _Ranges | None:
        found = self._take(_PERL_CLASS)
        return found and _Ranges(_PERL_CLASSES[found[1].lower()], found[1].isupper())

    def _range(self) -> _Ranges:
        first = self._character()
        last = self._character() if self._take(_RANGE_DASH) else first
        if last < first:
            raise InvalidPattern(f"the range {first}-{last} is reversed")
        return _Ranges(first + last)

    def _character(self) -> str:
        """Read a character, which may be escaped or given by its code."""
        if found := self._take(_CHARACTER):
            return _CONTROLS[found[1]] if found[1] else found[2] or found[3]
        if not (found := self._take(_CODE)):
            raise self._invalid(
                "this escape is not supported" if self._next() else "a ] is missing"
            )
        try:
            return chr(int(found[3], 8) if found[3] else int(found[1] or found[2], 16))
        except ValueError, OverflowError:
            raise InvalidPattern(f"there is no character {found[0]}") from None

    def _one_of(self, sets: list[_Ranges], *, is_negated: bool = False) -> _Link:
        """Link a part that reads one character of these sets, or of none of them."""
        folded = _cases() if "i" in self._flags else {}

        @lru_cache
        def test(character: str) -> bool:
            cases = folded.get(character.casefold(), character)
            return any(each.contains(cases) for each in sets) != is_negated

        return partial(self._state, test=test)

    def _repeat(self, link: _Link, least: int, most: int | None, after: _State) -> _State:
        if most == 0:
            return self._state(after)
        if most is None:
            loop = self._state(after)
            first = link(loop)
            loop.following = (first, after)
            after, least = (first, least - 1) if least else (loop, 0)
        else:
            end = after
            for _ in range(most - least):
                after = self._state(link(after), end)
        for _ in range(least):
            after = link(after)
        return after

    def _state(
        self, *following: _State, test: _Test | None = None, anchor: _Anchor | None = None
    ) -> _State:
        self._state_count += 1
        if self._state_count > MAX_STATES:
            raise InvalidPattern(f"its repetitions expand to more than {MAX_STATES} states")
        return _State(following, test, anchor)

    def _next(self) -> str:
        return self._text[self._position : self._position + 1]

    def _skip(self, character: str) -> bool:
        is_next = self._next() == character
        self._position += is_next
        return is_next

    def _take(self, token: re.Pattern[str]) -> re.Match[str] | None:
        if found := token.match(self._text, self._position):
            self._position = found.end()
        return found

    def _invalid(self, problem: str) -> InvalidPattern:
        return InvalidPattern(f"{problem} at {self._text[self._position :][:20]}")


def _limits(repetition: re.Match[str]) -> tuple[int, int | None]:
    """Return the least and the most repetitions; a lazy repetition matches the same texts."""
    operator, first, rest = repetition.groups("")
    if operator:
        return _REPETITIONS[operator]
    least, most = int(first), None if rest == "," else int(rest[1:] or first)
    if not least <= (least if most is None else most) <= MAX_REPETITIONS:
        raise InvalidPattern(f"{repetition[0]} needs ascending numbers up to {MAX_REPETITIONS}")
    return least, most
