"""The search refuses wrong rules with a short story, and accepts right ones in any form."""

import re

import pytest

from minikafka.tutorials.checker.files import NAIVE, naive, solved
from minikafka.tutorials.checker.search import WORLDS, search
from minikafka.tutorials.checker.story import Story, as_html, as_text
from minikafka.tutorials.support.stages import with_function_of

from ...support import effort
from .answers import CORRECT, MISTAKES, mistaken
from .verdicts import contradicts_its_table

MAX_STEPS = 15


@pytest.fixture(autouse=True)
def fewer_schedules(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only a full run searches as long as a reader's check does."""
    for world in () if effort.is_long() else WORLDS.values():
        monkeypatch.setattr(world, "PARTS", [each._replace(schedules=20) for each in world.PARTS])


def story_of(chapter: int, source: str | bytes, last_failure: str = "") -> Story:
    *_, story = search(chapter, source, last_failure)
    assert isinstance(story, Story)
    return story


@pytest.mark.long_except(
    "vote-*",
    "deletes-for-*",
    "never-[vec]*",
    "commits-old-*",
    "joins-at-old-*",
    "waits-for-a-*",
    "keeps-a-newer-*",
    "*-kip-*",
    "asks-*",
)
@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_gets_a_short_story_and_a_hint(name: str):
    chapter, part, *_ = MISTAKES[name]
    story = story_of(chapter, mistaken(name))
    assert story.schedule.startswith(f"{part},")
    assert 1 <= len(story.steps[1:]) <= MAX_STEPS
    assert "?" in story.hint
    assert not contradicts_its_table(story)


@pytest.mark.parametrize("name", CORRECT)
def test_a_correct_answer_passes(name: str):
    chapter, source = CORRECT[name]
    results = [each for each in search(chapter, source) if not isinstance(each, float)]
    assert results == [each.claim for each in WORLDS[chapter].PARTS]


@pytest.mark.long
@pytest.mark.parametrize(("chapter", "name"), [(n, name) for n in NAIVE for name in NAIVE[n]])
def test_each_naive_function_breaks_a_rule(chapter: int, name: str):
    assert story_of(chapter, with_function_of(naive(chapter), solved(chapter), name)).hint


def test_a_fenced_broker_that_is_in_sync_again_is_blamed_on_the_controller():
    schedule = "4, 3, propose A B, crash C, settle A"
    story = story_of(10, mistaken("obeys-a-zombie"), schedule)
    assert story.schedule == schedule
    assert not contradicts_its_table(story)
    assert "may_change" in story.hint


@pytest.mark.parametrize(("chapter", "name"), [(9, "commits-old-epoch"), (10, "asks-only-once")])
def test_the_last_failure_is_played_first_in_its_part(chapter: int, name: str):
    source = mistaken(name)
    first = story_of(chapter, source)
    *_, before, again = search(chapter, source, first.schedule)
    assert isinstance(before, str), "the claim of the previous part, and no search after it"
    assert again == first


def test_the_last_failure_does_not_hide_that_of_an_earlier_part():
    last = story_of(9, mistaken("commits-old-epoch"))
    assert last.title == "Part 3 fails."
    assert story_of(9, naive(9), last.schedule) == story_of(9, naive(9))


@pytest.mark.parametrize(
    "stored", ["\0", "9, 3", "1, 0", "1, 3, picture A", "1, 3, time_out A, ask A", "1, 3, crash E"]
)
def test_a_damaged_last_failure_is_ignored(stored: str):
    source = mistaken("never-votes")
    assert story_of(9, source, stored) == story_of(9, source)


@pytest.mark.parametrize(
    ("chapter", "function", "body", "line"),
    [
        (9, "on_timeout(me)", "if me", 2),
        (9, "on_timeout(me)", "me.epoch += 1", 2),
        (9, "on_timeout(me)", "raise SystemExit", 2),
        (9, "on_timeout(me)", "on_timeout(me)", 2),
        (9, "on_timeout(me)", "while True:\n        try: [0 for _ in 'ab']\n        except: 0", 2),
        (9, "on_timeout(me)", "sum(each for each in iter(int, 1))", 2),
        (9, "on_timeout(me)", "me.role = 'Candidate'", 1),
        (9, "on_timeout(me)", "me.disk.epoch = None", 1),
        (9, "on_timeout(me)", "del me.disk", 1),
        (9, "on_timeout()", "pass", 1),
        (9, "on_vote_request(me, request)", "pass", 1),
        (9, "on_fetch(me, request)", "return me.disk.log[0]", 1),
        (9, "on_fetch(me, request)", "return [Record(1, [])]", 1),
        (9, "on_records(me, response)", "me.disk.log.append(response.records)", 1),
        (9, "commit_offset(me)", "return len(me.disk.log) + 1", 1),
        (10, "next_high_watermark(me, replicas)", "return True", 1),
        (10, "choose_leader(in_sync, alive)", "return in_sync & alive", 1),
        (10, "truncation_point(me, leader_log)", "return -1", 1),
        (10, "waits_for(me)", "return [me.in_sync]", 1),
    ],
)
def test_unusable_code_is_reported_with_its_line(chapter: int, function: str, body: str, line: int):
    story = story_of(chapter, f"{solved(chapter)}def {function}:\n    {body}\n")
    assert f"line {len(solved(chapter).splitlines()) + line}" in story.problem.lower()
    assert "\n" not in story.problem


@pytest.mark.parametrize("source", [b"", b"\0", b"\xff\xfe", b"import absent", b"while 1: pass"])
def test_a_file_without_a_voter_gets_one_sentence(source: bytes):
    assert not story_of(9, source).hint


def test_what_the_code_prints_is_text_in_the_story():
    story = story_of(9, f"{solved(9)}def on_vote(me, vote):\n    print('<script>', vote.sender)")
    assert story.steps[-1].printed == ["<script> B"]
    assert "<script> B" in as_text(story)
    assert "<script>" not in as_html(story)


def test_each_row_of_a_story_is_as_wide_as_its_nodes():
    story = story_of(10, mistaken("asks-only-once"))
    rows = as_html(story).split("<tr>")[1:]
    cells = [re.findall(r'<t[dh](?: colspan="(\d+)")?', each) for each in rows]
    assert {sum(int(span or 1) for span in row) for row in cells} == {len(story.steps[0].nodes)}


def test_a_misspelt_field_is_named():
    source = solved(9).replace("voted_for = request", "votedfor = request")
    assert "me.disk.votedfor" in story_of(9, source).hint
