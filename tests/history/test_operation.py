"""Tests of combining events into operations, and of rejecting invalid histories."""

import pytest

from minikafka.history.check import check
from minikafka.history.event import Event, MalformedHistory
from minikafka.history.operation import NEVER, operations_of

from .scenes import Row, begins, did, ends, history, judge


def test_begin_and_end_are_one_operation():
    rows = begins(0, "send", [("x", "a", None)]), begins(1, "poll"), ends(1, "poll")
    send, poll = operations_of(history(*rows, ends(0, "send", sends=[("x", "a", 5)])))
    assert (send.began, send.ended, send.outcome, send.sends) == (1, 4, "ok", (("x", "a", 5),))
    assert (poll.began, poll.ended, poll.reads) == (2, 3, None)


def test_an_operation_without_an_end_has_an_unknown_outcome():
    (operation,) = operations_of(history(begins(0, "send", [("x", "a", None)])))
    assert (operation.outcome, operation.ended) == ("info", NEVER)


def test_an_end_without_a_value_has_the_sends_of_the_start():
    rows: list[Row] = [(0, "info", "send", None, ())]
    (operation,) = operations_of(history(begins(0, "send", [("x", "a", None)]), rows))
    assert operation.sends == (("x", "a", None),)


SEND = begins(0, "send", [("x", "a", None)])


@pytest.mark.parametrize(
    ("rows", "line", "why"),
    [
        ([begins(0, "sing")], 1, "'f' has the unknown value 'sing'"),
        ([SEND, SEND], 2, "process 0 begins an operation before"),
        ([ends(0, "poll")], 1, "process 0 ends an operation that it has not begun"),
        ([SEND, ends(0, "poll")], 2, "process 0 began 'send', but ends 'poll'"),
        ([SEND, ends(0, "send", "perhaps")], 2, "'type' has the unknown value"),
        ([SEND, ends(0, "send", sends=[("x", "b", 0)])], 2, "the records sent differ"),
        ([did(0, "poll", "info"), begins(0, "poll")], 3, "process 0 continues after an 'info'"),
        ([did(0, "crash", "info"), begins(0, "poll")], 3, "process 0 continues after an 'info'"),
        (
            [begins(0, "send", value=[["sand", "x", 1]])],
            1,
            "the value of 'send' cannot contain 'sand'",
        ),
        ([begins(0, "send", value=[["send", "x", None]])], 1, "neither an integer nor a string"),
        ([begins(0, "poll", value=7)], 1, "invalid value"),
        ([did(0, "poll", reads={"x": [("1", "a")]})], 2, "offset '1' is not an integer"),
        ([begins(0, "commit", value={"offsets": {}})], 1, "'commit' needs the field 'group'"),
        ([begins(0, "assign", value={"group": "g"})], 1, "invalid value"),
        ([did(0, "replica", value={"node": 1, "logs": {"x": {"records": []}}})], 1, "high_water"),
    ],
)
def test_an_invalid_history_is_rejected_with_the_line(rows, line, why):
    with pytest.raises(MalformedHistory, match=why) as caught:
        operations_of(history(*rows))
    assert caught.value.line == line


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"i": 0}, "the field 'i' must increase, but 0 follows 0"),
        ({"time_s": -1.0}, "the field 'ts_mono' is lower"),
    ],
)
def test_indexes_must_increase_and_times_must_not_decrease(change, why):
    first, second = history(did(0, "poll"))
    with pytest.raises(MalformedHistory, match=f"line 2: {why}"):
        operations_of([first, second._replace(**change)])


def test_a_process_must_be_a_number_or_a_string():
    with pytest.raises(MalformedHistory, match="line 1"):
        operations_of([Event(0, [1], "invoke", "poll", 0.0)])


def test_a_value_may_be_sent_only_once():
    with pytest.raises(MalformedHistory, match=r"line 3: 'a' .* x "):
        judge(did(0, "send", sends=[("x", "a", 0)]), did(0, "send", sends=[("x", "a", 1)]))
    with pytest.raises(MalformedHistory, match=r"line 1: 'a' .* x "):
        judge(did(0, "send", sends=[("x", "a", 0), ("x", "a", 1)]))


def test_an_empty_history_is_valid():
    report = check([])
    assert report.is_valid
    assert report.counts == {"ok": 0, "fail": 0, "info": 0}
