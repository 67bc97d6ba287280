r"""Regular expressions that need linear time, as those of Kafka (RE2). PURE.

Clients may send any expression. For some of them, Python's `re` needs exponential time, which would
block the broker. This matcher follows all alternatives at once (Thompson, 1968), so that it reads
each character of the text once:

    a(b|cd)*      state  1 ─a─> 2 ─b─> 2
                                2 ─c─> 3 ─d─> 2      the text matches if it ends in state 2

Supported are characters, `.`, `[a-z]`, `\d` and the like, groups, `|`, `*`, `+`, `?` and `{m,n}`.
An expression has to match the whole text, so `^` and `$` have no effect. `re` only tests single
characters.
"""

import re
from collections.abc import Callable, Iterable
from functools import partial

MAX_STATES = 500
"""Limits the time for each character; repetitions such as `(a{100}){100}` multiply the states."""
MAX_CHARACTERS = 1_000
"""Limits the time of `_TOKEN`, which searches the rest of the text for the end of each `[`."""
_TOKEN = re.compile(r"\\.|\[\^?\]?(?:\\.|[^\]\\])*\]|\{\d{1,4}(?:,\d{0,4})?\}|\(\?:|.", re.DOTALL)
_TOO_LONG = "the regular expression is too long"
_REPETITIONS = {"*": (0, None), "+": (1, None), "?": (0, 1)}


class InvalidPattern(ValueError):
    """The regular expression is invalid, or uses a feature that is not supported."""


class _State:
    """A state that reads a character for which `test` is true; without a test it reads nothing."""

    __slots__ = ("following", "test")

    def __init__(self, test: Callable[[str], object] | None, *following: "_State") -> None:
        self.test = test
        self.following = following


_Link = Callable[[_State], _State]
"""A part of an expression: gets the state after the part, and returns the first one within it.

Each call creates a state, even for a part that matches only the empty string. So MAX_STATES also
limits the number of calls.
"""


class Pattern:
    """A regular expression; raises InvalidPattern."""

    def __init__(self, text: str) -> None:
        if len(text) > MAX_CHARACTERS:
            raise InvalidPattern(_TOO_LONG)
        self._tokens: list[str] = _TOKEN.findall(text)[::-1]
        self._state_count = 0
        self._end = _State(None)
        try:
            self._start = _closure([self._alternatives()(self._end)])
        except (re.error, RecursionError) as error:
            raise InvalidPattern(str(error)) from error
        if self._tokens:
            raise InvalidPattern("unbalanced parenthesis")

    def matches(self, text: str) -> bool:
        """Return whether the expression matches the whole text."""
        states = self._start
        for character in text:
            states = _closure(
                following
                for state in states
                if state.test is not None and state.test(character)
                for following in state.following
            )
        return self._end in states

    def _alternatives(self) -> _Link:
        links = [self._sequence()]
        while self._next() == "|":
            self._tokens.pop()
            links.append(self._sequence())
        return lambda after: self._state(None, *(link(after) for link in links))

    def _sequence(self) -> _Link:
        links: list[_Link] = []
        while self._next() not in ("", "|", ")"):
            links.append(self._repeated(self._atom()))
        if not links:
            return self._empty

        def link(after: _State) -> _State:
            for each in reversed(links):
                after = each(after)
            return after

        return link

    def _atom(self) -> _Link:
        """Read a character or a group."""
        token = self._tokens.pop()
        if token in ("(", "(?:"):
            link = self._alternatives()
            if self._next() != ")":
                raise InvalidPattern("unbalanced parenthesis")
            self._tokens.pop()
            return link
        if token in ("^", "$"):
            return self._empty
        if _limits(token) is not None:
            raise InvalidPattern(f"nothing to repeat before {token}")
        if token.startswith("[[:"):  # Python would read it as a set of other characters.
            raise InvalidPattern("classes such as [[:alpha:]] are not supported")
        test = re.compile(token).fullmatch
        return lambda after: self._state(test, after)

    def _repeated(self, link: _Link) -> _Link:
        """Apply the repetitions that follow a part to it."""
        while (limits := _limits(self._next())) is not None:
            self._tokens.pop()
            if self._next() == "?":  # A lazy repetition matches the same texts.
                self._tokens.pop()
            link = partial(self._repeat, link, *limits)
        return link

    def _repeat(self, link: _Link, least: int, most: int | None, after: _State) -> _State:
        if most == 0:
            return self._empty(after)
        if most is None:
            loop = self._state(None, after)
            loop.following = (link(loop), after)
            after = loop
        else:
            end = after
            for _ in range(most - least):
                after = self._state(None, link(after), end)
        for _ in range(least):
            after = link(after)
        return after

    def _empty(self, after: _State) -> _State:
        """Link a part that matches only the empty string."""
        return self._state(None, after)

    def _next(self) -> str:
        return self._tokens[-1] if self._tokens else ""

    def _state(self, test: Callable[[str], object] | None, *following: _State) -> _State:
        self._state_count += 1
        if self._state_count > MAX_STATES:
            raise InvalidPattern(_TOO_LONG)
        return _State(test, *following)


def _limits(token: str) -> tuple[int, int | None] | None:
    """Return the least and the most repetitions that a token requests; None for other tokens."""
    if token in _REPETITIONS or len(token) < 2 or token[0] != "{":
        return _REPETITIONS.get(token)
    least, comma, most = token[1:-1].partition(",")
    return int(least), int(most or least) if most or not comma else None


def _closure(states: Iterable[_State]) -> set[_State]:
    """Return these states, and those that can be reached from them without reading."""
    found: set[_State] = set()
    remaining = list(states)
    while remaining:
        state = remaining.pop()
        if state not in found:
            found.add(state)
            if state.test is None:
                remaining += state.following
    return found
