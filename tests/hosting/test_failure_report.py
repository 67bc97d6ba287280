"""A failure as text: its causes, the bounds of its size, and the frames that it frees."""

import weakref
from dataclasses import dataclass

import pytest

from minikafka import Retry
from minikafka.hosting.failure_report import (
    MAX_TRACEBACK_BYTES,
    describe,
    drop_frames,
    report_of,
)
from minikafka.worker.dead_letters.letter import MAX_ERROR_BYTES


def chained(*errors: BaseException) -> BaseException:
    """Return the first error, raised from the second, and so on."""
    try:
        raise errors[0] from (chained(*errors[1:]) if errors[1:] else None)
    except BaseException as error:  # noqa: BLE001
        return error


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (ValueError("no"), "ValueError: no"),
        (chained(Retry(), OSError("429")), "Retry; caused by OSError: 429"),
        (
            ExceptionGroup("tasks", [KeyError(1)]),
            "ExceptionGroup: tasks (1 sub-exception); caused by KeyError: 1",
        ),
    ],
)
def test_an_error_is_described_with_its_causes(error, text):
    assert describe(error) == text


def test_an_error_that_was_being_handled_is_a_cause_unless_it_is_suppressed():
    error, earlier = Retry("busy"), OSError("429")
    error.__context__, earlier.__context__ = earlier, error
    assert describe(error) == "Retry: busy; caused by OSError: 429"
    error.__cause__ = None
    assert describe(error) == "Retry: busy"


def test_a_report_is_bounded_and_keeps_both_ends_of_a_chain():
    noise = [ValueError("한\ud800" * 5000) for _ in range(30)]
    report = report_of(chained(Retry("last" + "!" * 50_000), *noise, OSError("first")))
    assert len(report.error.encode()) <= MAX_ERROR_BYTES
    assert len(report.traceback.encode()) <= MAX_TRACEBACK_BYTES
    for text in report:
        assert "Retry: last" in text
        assert "OSError: first" in text
    assert "in chained" in report.traceback


@dataclass(frozen=True)
class Odd(Exception):
    def __getattr__(self, name: str) -> None:
        raise KeyError(name)


def test_an_exception_that_resists_still_has_a_report():
    error = chained(Odd())
    assert "in chained" in report_of(error).traceback
    drop_frames(error)
    assert error.__traceback__ is None


def test_the_frames_of_causes_and_of_a_group_are_freed():
    def fail(local: set) -> BaseException:
        try:
            raise ValueError
        except ValueError as error:
            return error

    locals_ = [set(), set()]
    references = [weakref.ref(each) for each in locals_]
    error = ExceptionGroup("", [KeyError(), fail(locals_.pop())])
    error.__context__ = fail(locals_.pop())
    assert all(each() is not None for each in references)
    drop_frames(error)
    assert all(each() is None for each in references)


def test_errors_that_cause_each_other_have_a_report_and_lose_their_frames():
    one, other = chained(KeyError()), chained(ValueError())
    one.__cause__, other.__cause__ = other, one
    assert report_of(one).error.count("ValueError") == 1
    drop_frames(one)
    assert one.__traceback__ is other.__traceback__ is None
