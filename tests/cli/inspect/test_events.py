"""`minikafka events` with a real node."""

import json
import re

import pytest

from minikafka.testing.broker import Broker

from ...support.commands import Command

pytestmark = pytest.mark.slow


def test_events_are_sentences_or_json(on_broker: Command):
    on_broker("topic", "create", "eventful", "-c", "flush.ms=9")  # logs that it has no effect
    status, out, err = on_broker("events", "--source")
    assert (status, err) == (0, "")
    rows = [json.loads(line) for line in on_broker("events", "-o", "json").out.splitlines()]
    found = [each for each in rows if "eventful" in each["text"]]  # Others may be new.
    assert {each["level"] for each in found} == {"info", "warning"}
    assert all(f"node 1 | {each['text']}" in out or each["level"] != "info" for each in found)
    assert re.match(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}[+-]\d\d:\d\d node 1 \| ", out)
    assert all(f"{each['file']}:{each['line']}" in out for each in found)


def test_events_do_not_depend_on_the_log_level(minikafka: Command):
    with Broker("--log-level", "error") as broker:
        minikafka("topic", "create", "quiet", "-b", broker.bootstrap_servers)
        out = minikafka("events", "-b", broker.bootstrap_servers).out
        assert "topic quiet was created with 1 partition" in out
        assert "quiet" not in broker.log
