"""Refused requests are logged at once, but not for each retry."""

import logging

import pytest

from minikafka.broker.runtime.refusal_log import INTERVAL_S, RefusalLog
from minikafka.hosting.log_limit import MAX_KINDS

log = logging.getLogger("minikafka.test")


class Lines:
    """A refusal log with a manual clock, and its lines."""

    def __init__(self, caplog: pytest.LogCaptureFixture) -> None:
        self.now_s = 0.0
        self.refusals = RefusalLog(lambda: self.now_s)
        self._caplog = caplog

    def warn(self, kind: int) -> list[str]:
        """Return the lines after one refusal."""
        self._caplog.clear()
        self.refusals.warn(log, kind, "refused %d", kind)
        return self._caplog.messages


def test_each_kind_is_logged_at_once_and_then_after_an_interval(caplog):
    lines = Lines(caplog)
    assert lines.warn(1) == ["refused 1"]
    assert lines.warn(2) == ["refused 2"]
    lines.now_s = INTERVAL_S - 1
    assert lines.warn(1) == []
    assert lines.warn(1) == []
    lines.now_s = INTERVAL_S
    assert lines.warn(1) == ["refused 1 (repeated 2 times since the last line)"]
    assert lines.warn(1) == []
    lines.now_s = 2 * INTERVAL_S
    assert lines.warn(2) == ["refused 2"]


def test_too_many_kinds_replace_the_oldest(caplog):
    lines = Lines(caplog)
    for kind in range(MAX_KINDS + 1):
        assert lines.warn(kind)
    assert lines.warn(MAX_KINDS) == []
    assert lines.warn(1) == []
    assert lines.warn(0) == ["refused 0"]
