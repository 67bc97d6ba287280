"""The duration of the reset strategy by_duration."""

import pytest

from minikafka.protocol.offset_reset import duration_ms


@pytest.mark.parametrize(
    ("duration", "expected_ms"), [("PT0S", 0), ("pt1,5s", 1500), ("P1DT2H3M4.005S", 93_784_005)]
)
def test_a_duration_is_in_iso_8601(duration, expected_ms):
    assert duration_ms(f"by_duration:{duration}") == expected_ms


@pytest.mark.parametrize("duration", ["", "P", "PT", "P1DT", "P1M", "-PT1S", "PT1", "1h"])
def test_an_incomplete_or_negative_duration_is_none(duration):
    assert duration_ms(f"by_duration:{duration}") is None
