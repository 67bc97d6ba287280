"""The open records: golden scripts, and a comparison with a model.

A script begins with `options`. Records are written as partition and offset, such as `a3`; `a3'` is
a copy of it, and `a3*` a record of a new topic at that offset. The columns show the result of a
command, and the offsets that an automatic commit would send afterwards.
"""

import copy
import itertools
import sys
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from minikafka import ConsumerRecord, OffsetAndMetadata, TopicPartition
from minikafka.client.consume.open_records import OpenRecords

from ...support.golden import scenes

MAX_OPEN_MS = 1000
COLUMNS = 26, 52


class Script:
    """Plays the consumer and its program."""

    def __init__(self) -> None:
        self.open, self.now_ms = OpenRecords(), 0
        self.records: dict[str, ConsumerRecord] = {}
        self.positions: dict[TopicPartition, OffsetAndMetadata] = {}

    def play(self, line: str) -> str:
        command = line[: COLUMNS[0]].strip()
        name, *words = command.split()
        try:
            result = getattr(self, name)(*words) or ""
        except RuntimeError as error:
            result = "raises: " + " ".join(str(error).split()[:5])
        offsets = shown(self.open.committable(self.positions))
        return f"{command:{COLUMNS[0]}}{result:{COLUMNS[1]}}{offsets}".rstrip()

    def record(self, word: str) -> ConsumerRecord:
        if word.endswith("'"):
            return copy.copy(self.record(word[:-1]))
        fields = word[0], 0, int(word[1:].rstrip("*")), word.count("*"), 0, None, None, (), 7
        return self.records.setdefault(word, ConsumerRecord(*fields))

    def options(self, word: str) -> None:
        automatic = {"True": True, "False": False}.get(word)
        self.open = OpenRecords(automatic, int(word[6:]) if word.startswith("limit") else None)
        if word == "no-group":
            self.open.turn_off()

    def read(self, *words: str) -> str:
        self.open.begin_read()
        room = self.open.room(self.now_ms, MAX_OPEN_MS)
        if room:
            self.open.add(records := [*map(self.record, words)])
            self.positions |= {
                name_of(each): OffsetAndMetadata(each.offset + 1) for each in records
            }
        return "" if room == sys.maxsize else f"room for {room}"

    def acknowledge(self, *words: str) -> None:
        records = [*map(self.record, words)]
        self.open.acknowledge(records[0] if len(records) == 1 else records)

    def seek(self, word: str) -> None:
        record = self.record(word)
        self.open.close_from({name_of(record): record.offset})
        self.positions[name_of(record)] = OffsetAndMetadata(record.offset)

    def commit(self, *words: str) -> str:
        if words in ((), ("failing",)):
            self.open.commit_returned(may_have_failed=bool(words))
            return "sends " + shown(self.open.committable(self.positions))
        named = {name_of(e): OffsetAndMetadata(e.offset + 1) for e in map(self.record, words)}
        return "sends " + shown(self.open.commit_named(named))

    def wait(self, duration_ms: str) -> None:
        self.now_ms += int(duration_ms)

    def describe(self) -> str:
        return self.open.describe()


def name_of(record: ConsumerRecord) -> TopicPartition:
    return TopicPartition(record.topic, record.partition)


def shown(offsets) -> str:
    return " ".join(f"{name.topic}{each.offset}" for name, each in sorted(offsets.items()))


@scenes(Path(__file__).with_name("open_records.txt"))
def test_script(scene):
    scene.check("\n".join(map(Script().play, scene.text.splitlines())))


@given(st.lists(st.tuples(st.sampled_from(["read", "acknowledge", "seek", "commit"]), st.data())))
def test_a_commit_stops_exactly_at_the_first_open_record(steps):
    script, opened, position = Script(), set(), 0
    script.options("limit=1000")
    for step, data in steps:
        offsets = data.draw(st.lists(st.integers(0, position + 1), min_size=1, max_size=3))
        if step == "read":
            offsets = range(position, position := position + len(offsets))
            script.read(*(f"a{each}" for each in offsets))
            opened.update(offsets)
        elif step == "acknowledge":
            script.acknowledge(*(f"a{each}" for each in offsets))
            opened.difference_update(offsets)
        elif step == "seek":
            script.seek(f"a{(position := offsets[0])}")
            opened = {each for each in opened if each < position}
        else:
            committable = script.open.committable(script.positions).values()
            assert all(each.offset == min([position, *opened]) for each in committable)
    assert len(script.open) == len(opened)


def test_a_commit_at_an_open_record_has_its_leader_epoch():
    script = Script()
    script.read("a3")
    assert script.open.committable(script.positions) == {("a", 0): (3, "", 7)}


def test_values_are_never_compared_or_hashed():
    class Touchy:
        __hash__ = None

        def __eq__(self, other):
            raise AssertionError

    record = Script().record("a0")
    opened = OpenRecords()
    opened.add([record._replace(value=Touchy())])
    opened.acknowledge(record._replace(value=Touchy()))
    assert len(opened) == 0


def test_an_acknowledgement_counts_if_it_arrives_while_others_are_applied():
    class Slow(ConsumerRecord):
        def __getitem__(self, index):
            opened.acknowledge(second)  # as another thread can
            return super().__getitem__(index)

    opened, (first, second) = OpenRecords(), map(Script().record, ["a0", "a1"])
    opened.add([first, second])
    opened.acknowledge(Slow(*first))
    assert [len(opened), len(opened)] == [1, 0]


def test_only_the_next_acknowledgement_wakes_the_reader():
    opened, calls = OpenRecords(limit=1), itertools.count()
    opened.wake = calls.__next__
    for _ in range(2):
        opened.acknowledge(Script().record("a0"))
    assert next(calls) == 1


@pytest.mark.parametrize("wrong", [None, 3, "a", b"", ("a", 0, 3), {("a", 0): 4}, [[]]], ids=repr)
def test_only_records_can_be_acknowledged(wrong):
    with pytest.raises(TypeError, match="expected a record, a list of records"):
        OpenRecords().acknowledge(wrong)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ((True, 1), "max_unacknowledged has no effect with enable_auto_commit=True"),
        ((False, 1), "max_unacknowledged has no effect with enable_auto_commit=False"),
        ((None, 0), "must be 1 or more"),
        ((None, True), "must be an int"),
        (("false", None), "must be True or False"),
    ],
)
def test_wrong_options_are_refused(options, message):
    with pytest.raises((TypeError, ValueError), match=message):
        OpenRecords(*options)
