"""The pictures of the chapters."""

import pytest

from minikafka.tutorials.support.pictures import (
    PARTS,
    Bar,
    as_svg,
    fitting_the_page,
    show_backlogs,
    show_keys,
    show_members,
    show_offsets,
    show_sequence,
    show_system,
    show_timelines,
    show_window,
)

from ..support import effort

pytestmark = pytest.mark.slow


def texts(figure):
    """The texts in a picture."""
    return {each.get_text() for axes in figure.axes for each in axes.texts}


def colors(figure):
    """The colours of its boxes."""
    return [each.get_facecolor() for axes in figure.axes for each in axes.patches]


def test_each_part_of_the_system_can_be_highlighted():
    plain = show_system()
    for part in effort.sample(list(PARTS)):
        highlighted = show_system(part)
        assert texts(highlighted) ^ texts(plain) == set() or part == "sharing", part
        assert colors(highlighted) != colors(plain), part


@pytest.mark.parametrize(("part", "partitions"), [("group", 3), ("sharing", 1)])
def test_only_the_members_of_a_share_group_read_the_same_partition(part: str, partitions: int):
    arrows = [each for each in show_system(part).axes[0].texts if hasattr(each, "xyann")]
    to_members = sorted(arrows, key=lambda each: each.xy[0])[-3:]
    assert len({each.xyann for each in to_members}) == partitions


def test_an_unknown_part_lists_the_known_ones():
    with pytest.raises(ValueError, match=r"'logs'.* log, segments"):
        show_system("logs")


def test_a_sequence_has_each_participant_and_message():
    figure = show_sequence(["client", "broker"], [(0, 1, "Fetch"), (1, 1, "waits"), (1, 0, "!")])
    assert texts(figure) >= {"client", "broker", "Fetch", "waits", "!"}


def test_a_mark_stands_before_its_offset():
    figure = show_offsets([("apples", "blue"), ("figs", "grey")], {"high watermark": 1})
    assert texts(figure) == {"apples", "figs", "offset 0", "offset 1", "high watermark"}
    (axes,) = figure.axes
    apples, figs = (box.get_bbox() for box in axes.patches)
    assert apples.x1 < axes.lines[0].get_xdata()[0] < figs.x0


def test_a_bar_without_an_end_reaches_the_right_edge():
    runs = {"first": [Bar(0, 0.0, None, "blue")], "second": [Bar(1, 1.0, 2.0, "blue")]}
    first, second = show_timelines(runs, "partition", rows=2).axes
    assert first.patches[0].get_bbox().x1 == pytest.approx(second.get_xlim()[1])
    assert second.patches[0].get_bbox().x1 == 2.0


def test_the_start_offset_waits_for_the_oldest_record():
    jobs = [Bar(0, 0.0, 1.0, "blue"), Bar(2, 0.0, 2.0, "blue"), Bar(1, 0.0, 5.0, "blue")]
    (start_offset,) = show_window(jobs, 2).axes[0].lines
    assert start_offset.get_xydata().tolist() == [[0, 0], [1, 1], [5, 2], [5, 3]]


def test_a_key_keeps_its_colour_in_another_partition():
    records = [("alice", "ordered", 0), ("bob", "ordered", 0), ("alice", "paid", 1)]
    _, alice, bob, _, moved_alice = colors(show_keys(records, partitions=2))
    assert alice == moved_alice != bob


def test_a_member_without_a_partition_is_idle():
    figure = show_members({"ben joins": {"ann": [0], "ben": []}})
    assert texts(figure) >= {"ben joins", "partition 0", "ann", "ben: idle"}


@pytest.mark.parametrize(("participants", "has_size"), [("ab", True), ("abcd", False)])
def test_only_a_wide_figure_takes_the_width_of_the_page(participants: str, has_size: bool):
    svg = fitting_the_page(as_svg(show_sequence(participants, [])))
    assert (" width=" in svg.partition(">")[0]) is has_size


def test_the_lag_follows_the_processed_records():
    bars = show_backlogs({"ann": (50, 30)}).axes[0].patches
    assert [(each.get_x(), each.get_width()) for each in bars] == [(0, 50), (50, 30)]
