"""Events wait while a write is in progress."""

from minikafka.broker.raft.raft import WriteQueue


def turns_of(*more):
    rest = list(more)
    return WriteQueue(lambda: [rest.pop(0)] if rest else [])


def test_without_a_write_events_are_handled_at_once():
    assert turns_of("more").run(lambda now_ms: [now_ms], 7) == [7]


def test_events_wait_for_the_current_write():
    turns = turns_of("more")
    done = turns.begin_write(lambda now_ms: [f"written at {now_ms}"])
    assert turns.is_writing
    assert turns.run(lambda now_ms: [f"first at {now_ms}"], 1) == []
    assert turns.run(lambda now_ms: [f"second at {now_ms}"], 2) == []
    assert done(3) == ["written at 3", "first at 3", "second at 3", "more"]
    assert not turns.is_writing


def test_events_also_wait_for_a_write_that_another_event_begins():
    turns = turns_of("more")
    later = []

    def begins_another(now_ms):
        later.append(turns.begin_write(lambda now_ms: ["written again"]))
        return ["a write"]

    done = turns.begin_write(lambda now_ms: [])
    turns.run(begins_another, 0)
    turns.run(lambda now_ms: ["last"], 0)
    assert done(1) == ["a write"]
    assert later[0](2) == ["written again", "last", "more"]
