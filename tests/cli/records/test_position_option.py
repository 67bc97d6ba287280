"""A time without a zone is refused, unless the machine's zone is UTC."""

import time

import pytest

from minikafka.cli.records.position_option import read_position
from minikafka.client.administration.start_position import AtTime

HOUR_MS = 3_600_000


@pytest.fixture
def set_zone():
    with pytest.MonkeyPatch.context() as patch:
        yield lambda zone: (patch.setenv("TZ", zone), time.tzset())
    time.tzset()


@pytest.mark.posix
def test_the_refusal_has_the_positions_for_the_local_time_and_for_utc(set_zone):
    set_zone("KST-9")
    with pytest.raises(ValueError, match="no time zone") as refused:
        read_position("@1970-01-02 12:00:00.250")
    advised = [read_position(each) for each in str(refused.value).split() if "@" in each]
    assert advised == [AtTime(27 * HOUR_MS + 250), AtTime(36 * HOUR_MS + 250)]


@pytest.mark.posix
def test_a_zone_that_equals_utc_only_in_winter_is_not_utc(set_zone):
    set_zone("GMT0BST,M3.5.0/1,M10.5.0")
    with pytest.raises(ValueError, match=r"@2026-01-31T12:00:00\+00:00 "):
        read_position("@2026-01-31T12:00")


@pytest.mark.parametrize(
    ("zone", "text"),
    [
        ("UTC0", "@2026-01-31 12:00"),
        ("KST-9", "@5"),
        ("KST-9", "end"),
        ("KST-9", "@9999-12-31T23:00Z"),
    ],
)
@pytest.mark.posix
def test_other_positions_are_accepted(set_zone, capsys, zone, text):
    set_zone(zone)
    read_position(text)
    assert capsys.readouterr().err == ""
