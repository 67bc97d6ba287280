"""A time without a zone is UTC, with a warning where the local time differs."""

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
def test_the_warning_has_the_position_for_the_local_time(set_zone, capsys):
    set_zone("KST-9")
    assert read_position("@1970-01-02 12:00:00.250") == AtTime(36 * HOUR_MS + 250)
    advised = capsys.readouterr().err.split()[-1]
    assert read_position(advised) == AtTime(27 * HOUR_MS + 250)
    assert capsys.readouterr().err == ""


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
def test_other_positions_need_no_warning(set_zone, capsys, zone, text):
    set_zone(zone)
    read_position(text)
    assert capsys.readouterr().err == ""
