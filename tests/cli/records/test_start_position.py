"""Start positions in a partition with the offsets 10 to 19."""

import pytest

from minikafka.cli.records.start_position import parse_start_position
from minikafka.client.administration.start_position import AtTime, start_offset

NOW_MS = 1_000_000_000


@pytest.mark.parametrize(
    ("text", "offset"),
    [
        ("beginning", 10),
        ("end", 20),
        ("15", 15),
        ("3", 10),
        ("99", 20),
        ("-4", 16),
        ("-0", 20),
        ("-99", 10),
    ],
)
def test_a_position_gives_a_valid_offset(text: str, offset: int) -> None:
    assert start_offset(parse_start_position(text, NOW_MS), 10, 20, None) == offset


def test_a_time_gives_the_brokers_offset_or_the_end() -> None:
    position = parse_start_position("@1000", NOW_MS)
    assert start_offset(position, 10, 20, 12) == 12
    assert start_offset(position, 10, 20, None) == 20


@pytest.mark.parametrize(
    "text",
    ["@86400000", "@1970-01-02", "@1970-01-02T00:00:00Z", "@1970-01-02T09:00:00+09:00"],
)
def test_a_time_is_ms_or_iso_8601_in_utc(text: str) -> None:
    assert parse_start_position(text, NOW_MS) == parse_start_position("@86400000", NOW_MS)


@pytest.mark.parametrize(
    "text", ["", "stored", "+5", "--5", "@", "@tomorrow", "1.5", "-1w", "-1.5h", "1h", f"@{2**63}"]
)
def test_other_texts_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=r"position|time"):
        parse_start_position(text, NOW_MS)


@pytest.mark.parametrize("text", ["@1769860800", "@20260131"])
def test_a_number_that_looks_like_seconds_or_a_date_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="use ms since 1970"):
        parse_start_position(text, NOW_MS)


@pytest.mark.parametrize("time_ms", [0, 999_999_999, 10_000_000_000])
def test_other_numbers_are_ms(time_ms: int) -> None:
    assert parse_start_position(f"@{time_ms}", NOW_MS) == AtTime(time_ms)


@pytest.mark.parametrize(
    ("text", "age_ms"),
    [("-30s", 30_000), ("-2m", 120_000), ("-1h", 3_600_000), ("-1d", 86_400_000), ("-99d", NOW_MS)],
)
def test_a_number_with_a_unit_is_a_time_that_long_ago(text: str, age_ms: int) -> None:
    assert parse_start_position(text, NOW_MS) == AtTime(NOW_MS - age_ms)
