"""The records of a channel add up to the same instructions, whenever workers rewrite them."""

import pytest

from minikafka.client.delay.steps import STEP_COUNT
from minikafka.tasks.formats.instructions import (
    KEEP_CANCELLED_MS,
    Import,
    Instructions,
    cancel,
    outage,
    pause,
    resume,
    retry,
)

STARTS = [5] * STEP_COUNT


def read(*values: bytes, first: int = 0) -> Instructions:
    known = Instructions()
    for offset, value in enumerate(values, first):
        known.apply(offset, value)
    return known


@pytest.mark.parametrize(("old", "new"), [(pause(1, None), resume()), (resume(), pause(1, None))])
def test_a_late_copy_undoes_no_newer_instruction(old, new):
    slow, quick = ([*read(*each).rewritten((), STARTS, 0)] for each in ([old], [old, new]))
    expected = read(old, new).pause
    assert read(new, *slow, first=1).pause == read(*quick, *slow, first=2).pause == expected


def test_a_pause_ends_at_its_time():
    assert [read(pause(1, 9)).pause.applies(each) for each in (0, 8, 9)] == [True, True, False]


def test_a_cancellation_ends_only_long_after_its_job_was_last_found():
    found_ms = 50 * KEEP_CANCELLED_MS
    known = read(*read(cancel("a", 0), cancel("b", 0)).rewritten({"a"}, STARTS, found_ms))
    for later_ms, left in (KEEP_CANCELLED_MS - 1, ["a"]), (KEEP_CANCELLED_MS, []):
        assert [*read(*known.rewritten((), STARTS, found_ms + later_ms)).cancelled] == left


def test_a_retry_stays_until_its_records_have_left_their_steps():
    pending = [retry(each, [6] * STEP_COUNT) for each in (None, "a")]
    known = read(*pending, retry("a", STARTS), retry("b", STARTS), outage("w", "down"))
    assert [*known.rewritten((), STARTS, 0)] == pending


def test_a_rewritten_pause_holds_in_a_topic_with_other_offsets_until_it_is_resumed():
    rewritten = [*read(pause(1, None), first=57).rewritten((), STARTS, 0)]
    assert read(*rewritten).pause.applies(9)
    assert not read(*rewritten, resume()).pause.applies(9)


def test_the_note_of_an_import_stays_but_only_in_its_own_topic():
    note, foreign = Import("5be1", 7), Instructions()
    assert read(*read(note.encoded()).rewritten((), STARTS, 0)).last_import == note
    for offset, value in enumerate([note.encoded(), retry(None, [6] * STEP_COUNT)]):
        foreign.apply(offset, value, is_foreign=True)
    assert [*foreign.rewritten((), STARTS, 0)] == []


def test_a_copy_is_incomplete_until_its_pause_is_replaced():
    begun = pause(3, None), Import("5be1", 7, 3, 2).encoded()
    assert read(*read(*begun).rewritten((), STARTS, 0)).is_incomplete_copy
    for later in pause(0, 0), pause(3, 9), pause(4, None), Import("5be1", 7).encoded():
        assert not read(*begun, later).is_incomplete_copy


def test_other_records_are_skipped():
    others = [b"", b"\xff", b"[" * 100_000, b"7", b'{"kind": "new"}', b"retry-now 9"]
    others += [retry("a", [9]), retry("a", ["9"] * STEP_COUNT), pause(1, "never")]
    assert [*read(*others).rewritten((), STARTS, 0)] == []
