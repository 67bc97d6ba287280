"""The latest log lines of a node as events, and the request that reads them."""

import asyncio
import logging
from collections.abc import Iterator

import pytest

from minikafka.broker.runtime import events
from minikafka.broker.runtime.events import DETAILS_S, MAX_EVENTS, RecentEvents
from minikafka.protocol.control import MAX_ELEMENTS, NodeEvents, ReadNodeEvents

from ..in_process import ServedNode, SteppedLoop, run_stepped
from ..network.peer import Peer

NOW_MS = 1_700_000_000_000
log = logging.getLogger("minikafka.controller")


@pytest.fixture
def recent() -> Iterator[RecentEvents]:
    """Events of node 2; the level of the logger is restored after the test."""
    logger = logging.getLogger(events.ROOT_LOGGER)
    level = logger.level
    recent = RecentEvents(2, NOW_MS)
    recent.install()
    yield recent
    logger.removeHandler(recent)
    logger.setLevel(level)


def texts(found: NodeEvents) -> list[str]:
    """Return the texts of events."""
    return [each.text for each in found.events]


def test_an_event_is_a_log_line_with_its_source(recent: RecentEvents) -> None:
    source = events.__file__, 7
    log.handle(
        log.makeRecord(log.name, logging.WARNING, *source, "broker %d is fenced", (3,), None)
    )
    (event,) = recent.read(0, is_detailed=False).events
    assert (event.node_id, event.level, event.area) == (2, "warning", "controller")
    assert event.text == "broker 3 is fenced"
    assert (event.file, event.line) == ("broker/runtime/events.py", 7)


def test_an_error_is_part_of_the_text(recent: RecentEvents) -> None:
    log.error("cannot continue", exc_info=ValueError("x"))
    assert texts(recent.read(0, is_detailed=False)) == ["cannot continue: ValueError('x')"]


def test_a_long_text_is_cut_between_words_and_marked(recent: RecentEvents) -> None:
    names = [f"orders-{number}" for number in range(1000)]
    log.info(" ".join(names))
    *kept, mark = texts(recent.read(0, is_detailed=False))[0].split()
    assert kept == names[: len(kept)]
    assert (len(kept) > 100, mark) == (True, "...")


def test_reading_continues_after_the_last_event_and_after_a_restart(recent: RecentEvents) -> None:
    log.info("one")
    first = recent.read(0, is_detailed=False)
    log.info("two")
    second = recent.read(first.next_sequence, is_detailed=False)
    assert (texts(first), texts(second)) == (["one"], ["two"])
    restarted = RecentEvents(2, NOW_MS + 1)
    assert restarted.read(0, is_detailed=False).next_sequence > second.next_sequence
    assert texts(recent.read(second.next_sequence + 10**9, is_detailed=False)) == ["one", "two"]


def test_only_the_latest_events_are_kept_and_a_response_has_a_limit(recent: RecentEvents) -> None:
    for number in range(MAX_EVENTS + 10):
        log.info("%d", number)
    first = recent.read(0, is_detailed=False)
    second = recent.read(first.next_sequence, is_detailed=False)
    assert len(first.events) == MAX_ELEMENTS
    assert texts(first) + texts(second) == [str(each) for each in range(10, MAX_EVENTS + 10)]


def test_details_are_recorded_only_while_they_are_read(recent: RecentEvents) -> None:
    async def test(loop: SteppedLoop) -> None:
        log.debug("unread")
        assert not log.isEnabledFor(logging.DEBUG)
        next_sequence = recent.read(0, is_detailed=True).next_sequence
        log.debug("read")
        assert texts(recent.read(next_sequence, is_detailed=False)) == []
        assert texts(recent.read(next_sequence, is_detailed=True)) == ["read"]
        loop.advance(DETAILS_S)
        await asyncio.sleep(0.01)
        assert not log.isEnabledFor(logging.DEBUG)

    run_stepped(test)


async def test_a_client_reads_the_events_of_a_node(node: ServedNode) -> None:
    node.node.events.emit(log.makeRecord(log.name, logging.INFO, __file__, 7, "hello", (), None))
    peer = await Peer.connect(node)
    answer = await peer.ask(ReadNodeEvents())
    await peer.close()
    assert isinstance(answer, NodeEvents)
    assert texts(answer) == ["hello"]
