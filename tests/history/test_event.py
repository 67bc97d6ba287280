"""Tests of formatting and parsing the lines of a history."""

import json

import pytest

from minikafka.history.event import Event, MalformedHistory, format_event, parse_events
from minikafka.history.operation import operations_of

LINE = {"i": 0, "proc": 1, "type": "invoke", "f": "poll", "ts_mono": 0.5}


def test_parsing_a_formatted_event_returns_it():
    events = [
        Event(0, 1, "invoke", "send", 0.5, [["send", "orders-0", "a"]]),
        Event(1, 1, "info", "send", 0.75, None, ("orders-0",), "NETWORK_EXCEPTION"),
        Event(2, "other", "ok", "poll", 1.0, [["poll", {"orders-0": [[0, "a"]]}]]),
    ]
    parsed = parse_events(map(format_event, events))
    assert [each._replace(line=0) for each in parsed] == events


def test_blank_lines_are_skipped_but_counted():
    lines = ["", json.dumps(LINE), "\n", json.dumps(LINE)]
    assert [each.line for each in parse_events(lines)] == [2, 4]
    with pytest.raises(MalformedHistory, match=r"line 4: .*'i'"):
        operations_of(parse_events(lines))


@pytest.mark.parametrize(
    ("line", "why"),
    [
        ("{", "not JSON"),
        ("[]", "not a JSON object"),
        (json.dumps({"i": 0}), "the field 'proc' is missing"),
        (json.dumps(LINE | {"i": "1"}), "the field 'i' must be a number"),
        (json.dumps(LINE | {"ts_mono": None}), "the field 'ts_mono' must be a number"),
        (json.dumps(LINE | {"color": 1}), "unknown field 'color'"),
        (json.dumps(LINE | {"rebalanced_keys": 7}), "the field 'rebalanced_keys' must be a list"),
    ],
)
def test_an_invalid_line_is_rejected_with_its_number(line, why):
    with pytest.raises(MalformedHistory, match=f"line 2: {why}") as caught:
        list(parse_events([json.dumps(LINE), line]))
    assert caught.value.line == 2
