"""Regular expressions of clients match like Python's, but always in linear time."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.protocol.patterns import InvalidPattern, Pattern

ATOMS = st.sampled_from(["a", "b", ".", "[ab]", "[^a]", r"\w", r"\.", "-"])
PATTERNS = st.recursive(
    ATOMS,
    lambda part: st.one_of(
        st.tuples(part, part).map("".join),
        st.tuples(part, part).map(lambda each: f"(?:{each[0]}|{each[1]})"),
        st.tuples(part, st.sampled_from(["*", "+", "?", "{2}", "{1,}", "{0,2}"])).map(
            lambda each: f"({each[0]}){each[1]}"
        ),
    ),
    max_leaves=6,
)


@given(PATTERNS, st.text("ab.-", max_size=8))
def test_it_matches_like_python(pattern: str, text: str) -> None:
    assert Pattern(pattern).matches(text) == bool(re.fullmatch(pattern, text))


def test_a_lazy_repetition_is_not_optional() -> None:
    assert [Pattern("ab+?").matches(text) for text in ("a", "abb")] == [False, True]


def test_a_posix_class_is_refused() -> None:
    with pytest.raises(InvalidPattern):
        Pattern("[[:digit:]]+")


def test_a_malicious_pattern_takes_linear_time() -> None:
    assert not Pattern("(a*)*(a|a)*b").matches("a" * 5000)


@pytest.mark.parametrize("part", ["^", "$", "a{0}", "()", "(|)"])
def test_a_part_without_characters_counts_towards_the_limit(part: str) -> None:
    """The time for an expression is limited, even if it repeats nothing very often."""
    with pytest.raises(InvalidPattern, match="too long"):
        Pattern(part + "{999}{99}")


def test_the_length_of_a_pattern_is_limited() -> None:
    """The time to find the end of each `[` grows with the square of the length."""
    with pytest.raises(InvalidPattern, match="too long"):
        Pattern("[" * 1001)


@pytest.mark.parametrize("text", ["(", ")", "*a", "a|+", "[", "\\", "(?i)a", "a{900}", "(" * 999])
def test_an_invalid_pattern_is_refused(text: str) -> None:
    with pytest.raises(InvalidPattern):
        Pattern(text)
