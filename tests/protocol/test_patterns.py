"""Regular expressions of clients match like RE2's, and in linear time."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka.protocol.patterns import MAX_CHARACTERS, InvalidPattern, Pattern

words = str.split
ALPHABET = "abkB1_.- \n\v]é٣\N{KELVIN SIGN}"
POSIX = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit"
IN_CLASS = [
    *words(r"a B k - . é a-k A-Z --a \] \d \D \s \S \w \W \x61 \n [:^alpha:] [:^lower:]"),
    *(f"[:{name}:]" for name in POSIX.split()),
]
ATOMS = st.one_of(
    st.sampled_from(words(r"a b k B 1 - . É \. \_ \n \141 \x{62} \Q.-\E \d \D \s \S \w \W")),
    st.sampled_from(words(r"^ $ \A \z \b \B")),
    st.builds(
        "[{}{}]".format,
        st.sampled_from(["", "^", "]"]),
        st.lists(st.sampled_from(IN_CLASS), min_size=1, max_size=3).map("".join),
    ),
)
REPETITIONS = st.sampled_from(words("* + ? *? +? {0} {2} {1,} {2,} {0,2} {,2} {01}"))
OPENINGS = st.sampled_from(words("( (?: (?i: (?s: (?m: (?-i: ((?i) ((?ms)"))
PATTERNS = st.recursive(
    ATOMS,
    lambda part: st.one_of(
        st.builds("{}{}".format, part, part),
        st.builds("{}|{}".format, part, part),
        st.builds("{}{})".format, OPENINGS, part),
        st.builds("({}){}".format, part, REPETITIONS),
    ),
    max_leaves=5,
)
SOUPS = st.lists(
    st.sampled_from([*r"ab1.-^$|*+?()[]{},:\ ", *REPETITIONS.elements, "(?i)", r"\b", r"\E"]),
    max_size=7,
).map("".join)
SHORT_TEXTS = ["", *ALPHABET, *(first + second for first in "aB.\n" for second in "b1-\n")]


def compare(text: str, names: list[str]) -> None:
    re2 = pytest.importorskip("re2")  # It is not installed on macOS.
    quiet = re2.Options()
    quiet.log_errors = False
    try:
        theirs = re2.compile(text, quiet)
    except re2.error:
        with pytest.raises(InvalidPattern):
            Pattern(text)
        return
    ours = Pattern(text)
    assert [*filter(ours.matches, names)] == [*filter(theirs.fullmatch, names)]


@given(PATTERNS, st.lists(st.text(ALPHABET, max_size=6), max_size=5))
def test_it_matches_like_re2(text: str, names: list[str]) -> None:
    compare(text, SHORT_TEXTS + names)
    compare(f"(?s:.*)(?:{text})(?s:.*)", SHORT_TEXTS + names)


@given(SOUPS)
def test_it_refuses_what_re2_refuses(text: str) -> None:
    compare(text, [*SHORT_TEXTS, text])


@pytest.mark.parametrize("name", POSIX.split())
def test_a_posix_class_has_the_characters_of_re2(name: str) -> None:
    compare(f"[[:{name}:]]", [*map(chr, range(256))])


@pytest.mark.parametrize(
    ("text", "selected"),
    [
        (r"^rx(\.|$).*", ["rx", "rx.eu"]),
        (r"^rx\b.*", ["rx", "rx.eu"]),
        (r"^rx[_[:digit:]]+", ["rx_1"]),
        (r"(?i)(?P<kind>RX)\Q.\E.*", ["rx.eu"]),
        (r"r^x|rx$tra", []),
        (r"[a-z]{1,249}", ["rx", "rxtra"]),
    ],
)
def test_a_subscription_selects_the_topics_that_it_selects_in_kafka(text, selected) -> None:
    assert [*filter(Pattern(text).matches, ["rx", "rx.eu", "rxtra", "rx_1"])] == selected


@pytest.mark.parametrize("part", ["a", "a|", "|", "a+", "(|)", "(a|b)+"])
def test_only_counted_repetitions_can_exceed_the_limit_of_states(part: str) -> None:
    compare(part * (MAX_CHARACTERS // len(part)), ["", "a", "a" * 600])


def test_a_malicious_pattern_takes_linear_time() -> None:
    assert not Pattern("(a*)*(a|a)*b").matches("a" * 5000)


@pytest.mark.parametrize("part", ["^", "$", "a{0}", "()", "(|)"])
def test_a_part_without_characters_counts_towards_the_limit(part: str) -> None:
    """The time for an expression is limited, even if it repeats nothing very often."""
    with pytest.raises(InvalidPattern):
        Pattern(f"(({part}){{999}}){{999}}")


@pytest.mark.parametrize(
    "text",
    [
        *words("( ) *a a|+ [ [a- [b-a] [[:vowel:]]"),
        *words(r"\ \Z \1 \u0061 \x{110000} [\b] \pL [\p{Greek}]"),
        *words("a** a*+ a{2}{3} a{1001} a{3,2} (?=a) (?!a) (?<=a) (?x)a (?i-)a (?<n>a)(?<n>b)"),
        pytest.param("a" * (MAX_CHARACTERS + 1), id="long"),
        pytest.param("(" * 999, id="deep"),
    ],
)
def test_an_invalid_pattern_is_refused(text: str) -> None:
    with pytest.raises(InvalidPattern):
        Pattern(text)
