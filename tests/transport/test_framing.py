"""Tests that a stream results in the same frames however it is split, with limited memory."""

import random
from collections.abc import Iterable, Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from minikafka.protocol.primitives import ProtocolError
from minikafka.transport.framing import (
    MOVED_FROM_BYTES,
    POOL_KEEPS_BYTES,
    SHARED_BUFFER_BYTES,
    FrameBuffers,
    FrameReceiver,
)

from ..support import effort

MEBIBYTE = 1 << 20
NO_LIMIT = 1 << 40
EDGES = (0, 1, 3, MOVED_FROM_BYTES, SHARED_BUFFER_BYTES, 3 * SHARED_BUFFER_BYTES, MEBIBYTE)
frame_sizes = st.one_of(
    st.integers(0, 300),
    st.builds(lambda edge, by: max(edge + by, 0), st.sampled_from(EDGES), st.integers(-9, 9)),
    st.integers(MEBIBYTE, 5 * MEBIBYTE),
)
cuts = st.one_of(st.integers(1, 50), st.integers(1, 200_000), st.just(NO_LIMIT))


def frame_of(size: int, seed: int = 0) -> bytes:
    """Return random bytes, so that no two parts are equal."""
    return random.Random(size * 1000 + seed).randbytes(size)


def stream_of(frames: Iterable[bytes]) -> bytes:
    """Return the frames as a stream, each after its size."""
    return b"".join(len(frame).to_bytes(4, "big") + frame for frame in frames)


class Feed:
    """Simulates a socket: copies a stream into the receiver's buffers, in parts of any size."""

    def __init__(self, receiver: FrameReceiver, stream: bytes) -> None:
        self.receiver = receiver
        self.stream = memoryview(stream)
        self.position = 0

    @property
    def is_over(self) -> bool:
        """Whether the whole stream has been read."""
        return self.position == len(self.stream)

    def read(self, cut: int) -> list[bytes]:
        """Read up to `cut` bytes in one event; return copies of the completed frames."""
        frames = [bytes(frame) for frame in self.begin(cut)]
        self.receiver.end_event()
        return frames

    def begin(self, cut: int) -> list[memoryview]:
        """The same without the end of the event: return the frames themselves."""
        buffer = self.receiver.get_buffer()
        assert len(buffer) > 0
        count = min(cut, len(buffer), len(self.stream) - self.position)
        buffer[:count] = self.stream[self.position : self.position + count]
        self.position += count
        return list(self.receiver.received(count))


@given(st.lists(frame_sizes, max_size=6), st.lists(cuts, min_size=1, max_size=12))
@settings(max_examples=effort.scaled(60))
def test_a_stream_in_parts_of_any_size_has_the_same_frames(sizes, parts):
    sent = [frame_of(size, index) for index, size in enumerate(sizes)]
    buffers = FrameBuffers(NO_LIMIT)
    feed = Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of(sent))
    received: list[bytes] = []
    events = 0
    while not feed.is_over:
        # Read large parts at the end, because megabytes in small parts would take too long.
        received += feed.read(parts[events] if events < len(parts) else 100_000)
        events += 1
    assert received == sent
    assert not feed.receiver.has_started_frame
    assert buffers.taken_bytes == 0


@given(st.lists(st.integers(0, 2000), max_size=5))
@settings(max_examples=effort.scaled(20))
def test_a_stream_in_single_bytes_has_the_same_frames(sizes):
    sent = [frame_of(size, index) for index, size in enumerate(sizes)]
    feed = Feed(FrameReceiver(FrameBuffers(NO_LIMIT), MEBIBYTE), stream_of(sent))
    assert [frame for _ in range(len(feed.stream)) for frame in feed.read(1)] == sent


@given(st.data())
@settings(max_examples=effort.scaled(25))
def test_connections_that_share_buffers_do_not_mix(data):
    buffers = FrameBuffers(NO_LIMIT)
    sent = [
        [frame_of(size, seed) for size in data.draw(st.lists(frame_sizes, max_size=3))]
        for seed in range(3)
    ]
    feeds = [Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of(each)) for each in sent]
    received: list[list[bytes]] = [[] for _ in feeds]
    steps = 0
    while not all(feed.is_over for feed in feeds):
        index = data.draw(st.integers(0, 2)) if steps < 20 else steps % 3
        cut = data.draw(cuts) if steps < 20 else NO_LIMIT
        steps += 1
        if not feeds[index].is_over:
            received[index] += feeds[index].read(cut)
    assert received == sent
    assert buffers.taken_bytes == 0


@pytest.mark.parametrize("size", [-1, -(2**31), 1001, 2**31 - 1])
def test_a_size_out_of_range_is_an_error_with_the_size(size):
    buffers = FrameBuffers(NO_LIMIT)
    feed = Feed(FrameReceiver(buffers, 1000), size.to_bytes(4, "big", signed=True) + bytes(8))
    with pytest.raises(ProtocolError, match=str(size)):
        feed.read(NO_LIMIT)
    assert buffers.taken_bytes == 0


def test_a_size_is_checked_as_soon_as_it_has_arrived():
    feed = Feed(FrameReceiver(FrameBuffers(NO_LIMIT), 1000), b"\x7f\xff\xff\xff")
    for _ in range(3):
        assert feed.read(1) == []
    with pytest.raises(ProtocolError):
        feed.read(1)


def test_frames_before_an_invalid_size_are_yielded():
    feed = Feed(FrameReceiver(FrameBuffers(NO_LIMIT), 1000), stream_of([b"good"]) + b"\xff" * 4)
    buffer = feed.receiver.get_buffer()
    buffer[: len(feed.stream)] = feed.stream
    frames = feed.receiver.received(len(feed.stream))
    assert bytes(next(frames)) == b"good"
    with pytest.raises(ProtocolError):
        next(frames)


def test_the_largest_frame_is_received():
    sent = frame_of(MEBIBYTE)
    feed = Feed(FrameReceiver(FrameBuffers(NO_LIMIT), MEBIBYTE), stream_of([sent]))
    frames: list[bytes] = []
    while not feed.is_over:
        frames += feed.read(NO_LIMIT)
    assert frames == [sent]


def test_whole_frames_are_slices_of_the_shared_buffer():
    buffers = FrameBuffers(NO_LIMIT)
    feed = Feed(FrameReceiver(buffers, MEBIBYTE), stream_of([b"one", b"two"]))
    frames = feed.begin(NO_LIMIT)
    assert [frame.obj is buffers.shared.obj for frame in frames] == [True, True]
    assert buffers.taken_bytes == 0


def test_a_large_frame_is_received_into_its_own_buffer():
    buffers = FrameBuffers(NO_LIMIT)
    feed = Feed(FrameReceiver(buffers, MEBIBYTE), stream_of([frame_of(MEBIBYTE)]))
    feed.read(NO_LIMIT)
    before = feed.receiver.get_buffer()
    assert len(before) == MEBIBYTE + 4 - SHARED_BUFFER_BYTES
    feed.read(1000)
    assert feed.receiver.get_buffer().obj is before.obj


def test_a_partial_frame_is_reported():
    feed = Feed(FrameReceiver(FrameBuffers(NO_LIMIT), MEBIBYTE), stream_of([b"abc", b"def"]))
    expected = [True] * 6 + [False] + [True] * 6 + [False]
    seen: list[bool] = []
    for _ in expected:
        feed.read(1)
        seen.append(feed.receiver.has_started_frame)
    assert seen == expected


def stalled(buffers: FrameBuffers, frame: bytes) -> Feed:
    """Return a feed with a frame that gets no buffer."""
    feed = Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of([frame]))
    assert feed.read(NO_LIMIT) == []
    assert feed.receiver.is_stalled
    return feed


def started(buffers: FrameBuffers, frame: bytes) -> Feed:
    """Return a feed with an incomplete frame that has a buffer."""
    feed = Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of([frame]))
    assert feed.read(NO_LIMIT) == []
    assert not feed.receiver.is_stalled
    return feed


def finish(feed: Feed) -> list[bytes]:
    """Read the rest of the stream."""
    frames: list[bytes] = []
    while not feed.is_over:
        frames += feed.read(NO_LIMIT)
    return frames


def test_a_connection_without_a_buffer_stalls_until_there_is_one():
    buffers = FrameBuffers(2 * MEBIBYTE)
    first, second = frame_of(MEBIBYTE, 1), frame_of(MEBIBYTE, 2)
    one, two = started(buffers, first), started(buffers, second)
    third = stalled(buffers, frame_of(MEBIBYTE, 3))
    assert not third.receiver.resume()
    woken: list[bool] = []
    buffers.wait(lambda: woken.append(third.receiver.resume()))
    assert finish(one) == [first]
    assert woken == [True]
    assert finish(third) == [frame_of(MEBIBYTE, 3)]
    assert finish(two) == [second]
    assert buffers.taken_bytes == 0


def test_large_frames_leave_room_for_those_of_usual_producers():
    buffers = FrameBuffers(128 * MEBIBYTE)
    large = [buffers.take(16 * MEBIBYTE) for _ in range(8)]
    assert [each is not None for each in large] == [True] * 6 + [False] * 2
    usual = [buffers.take(MEBIBYTE + 100) for _ in range(17)]
    assert [each is not None for each in usual] == [True] * 16 + [False]


def test_one_frame_always_gets_a_buffer_despite_the_limit():
    buffers = FrameBuffers(1000)
    frame = frame_of(MEBIBYTE)
    assert finish(started(buffers, frame)) == [frame]
    assert buffers.taken_bytes == 0


def test_each_wait_calls_back_once():
    buffers = FrameBuffers(NO_LIMIT)
    asked: list[int] = []
    buffers.wait(lambda: asked.append(1))
    for _ in range(2):
        buffer = buffers.take(10)
        assert buffer is not None
        buffers.give_back(buffer)
    assert asked == [1]


def test_a_waiting_connection_gets_the_returned_buffer_instead_of_more_memory():
    size = 2 * POOL_KEEPS_BYTES
    buffers = FrameBuffers(size)
    first = buffers.take(size)
    assert first is not None
    taken: list[bytearray | None] = []
    buffers.wait(lambda: taken.append(buffers.take(size)))
    buffers.give_back(first)
    assert taken[0] is first
    buffers.give_back(first)  # Nobody waits, and it is too large for the pool.
    assert buffers.take(size) is not first


def test_a_callback_can_wait_again():
    buffers = FrameBuffers(NO_LIMIT)
    asked: list[int] = []

    def ask_again() -> None:
        asked.append(1)
        buffers.wait(ask_again)

    buffers.wait(ask_again)
    for _ in range(3):
        buffer = buffers.take(10)
        assert buffer is not None
        buffers.give_back(buffer)
    assert asked == [1, 1, 1]


@pytest.mark.parametrize("size", [100, 100_000, MEBIBYTE])
def test_a_frame_is_valid_until_the_end_of_its_event(size):
    buffers = FrameBuffers(2 * MEBIBYTE)
    first = frame_of(size, 1)
    feed = Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of([first]))
    frames: list[memoryview] = []
    while not feed.is_over:
        frames = feed.begin(NO_LIMIT)
        if not feed.is_over:
            feed.receiver.end_event()
    other = started(buffers, frame_of(MEBIBYTE, 2)) if size == MEBIBYTE else None
    # Another connection closes, and its buffer goes to a third one that is waiting for it.
    waiting: list[bool] = []
    if other is not None:
        third = Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of([frame_of(MEBIBYTE, 3)]))
        third.read(NO_LIMIT)
        assert third.receiver.is_stalled
        buffers.wait(lambda: waiting.append(third.receiver.resume()))
        other.receiver.release()
        assert waiting == [True]
    assert [bytes(frame) for frame in frames] == [first]
    feed.receiver.end_event()


def test_release_returns_a_buffer_only_once():
    buffers = FrameBuffers(NO_LIMIT)
    feed = started(buffers, frame_of(MEBIBYTE))
    assert buffers.taken_bytes == MEBIBYTE
    feed.receiver.release()
    feed.receiver.release()
    assert buffers.taken_bytes == 0


def test_buffers_are_reused():
    buffers = FrameBuffers(NO_LIMIT)
    first = buffers.take(300_000)
    assert first is not None
    buffers.give_back(first)
    assert buffers.take(400_000) is first
    assert buffers.take(400_000) is not first


def test_the_size_of_the_pool_is_limited():
    buffers = FrameBuffers(NO_LIMIT)
    taken = [buffers.take(MEBIBYTE) for _ in range(20)]
    for buffer in taken:
        assert buffer is not None
        buffers.give_back(buffer)
    again = [buffers.take(MEBIBYTE) for _ in range(20)]
    kept = [each for each in again if any(each is before for before in taken)]
    assert len(kept) == POOL_KEEPS_BYTES // MEBIBYTE


@pytest.mark.parametrize("size", [1, 65_536, 65_537, MEBIBYTE - 1, MEBIBYTE, MEBIBYTE + 1])
def test_a_buffer_is_at_most_twice_as_large_as_needed(size):
    buffer = FrameBuffers(NO_LIMIT).take(size)
    assert buffer is not None
    assert size <= len(buffer) < max(2 * size, 65_537)


def held(feed: Feed) -> list[bytes]:
    """Return copies of the stored frames, as one event."""
    frames = [bytes(frame) for frame in feed.receiver.held()]
    feed.receiver.end_event()
    return frames


@pytest.mark.parametrize("size", [10, 50_000, MEBIBYTE])
def test_frames_after_a_pause_are_stored_and_yielded_later(size):
    sent = [frame_of(size, seed) for seed in range(5)]
    buffers = FrameBuffers(NO_LIMIT)
    feed = Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of(sent))
    received: list[bytes] = []
    while len(received) < len(sent):
        feed.receiver.is_holding = False
        frames = feed.receiver.held() if feed.receiver.has_held_frames else event_of(feed)
        for frame in frames:
            received.append(bytes(frame))
            feed.receiver.is_holding = True
        feed.receiver.end_event()
        # Another connection reads now, so stored frames must not be in the shared buffer.
        buffers.shared[:] = bytes(len(buffers.shared))
    assert received == sent
    assert not feed.receiver.has_held_frames
    assert buffers.taken_bytes == 0


def event_of(feed: Feed) -> Iterator[memoryview]:
    """Yield the frames of one event."""
    buffer = feed.receiver.get_buffer()
    count = min(len(buffer), len(feed.stream) - feed.position)
    buffer[:count] = feed.stream[feed.position : feed.position + count]
    feed.position += count
    yield from feed.receiver.received(count)


@pytest.mark.parametrize("size", [10, 50_000, MEBIBYTE])
def test_a_frame_that_is_put_back_is_yielded_again(size):
    sent = [frame_of(size, 1), frame_of(size, 2)]
    buffers = FrameBuffers(NO_LIMIT)
    feed = Feed(FrameReceiver(buffers, 8 * MEBIBYTE), stream_of(sent))
    received: list[bytes] = []
    while not feed.is_over:
        for frame in event_of(feed):
            received.append(bytes(frame))
            feed.receiver.put_back()
        feed.receiver.end_event()
        while feed.receiver.has_held_frames:
            feed.receiver.is_holding = False
            received += held(feed)
    # If two frames arrived together, both are stored when the first one is put back.
    both = [sent[0], sent[0], sent[1]] if size < MEBIBYTE else [sent[0], sent[0], sent[1], sent[1]]
    assert received == both
    assert buffers.taken_bytes == 0


def test_stored_frames_are_writable_and_their_size_is_known():
    sent = [bytes(1000), bytes(1000)]
    feed = Feed(FrameReceiver(FrameBuffers(NO_LIMIT), MEBIBYTE), stream_of(sent))
    feed.receiver.is_holding = True
    assert feed.read(NO_LIMIT) == []
    assert feed.receiver.held_bytes == 2008
    feed.receiver.is_holding = False
    for frame in feed.receiver.held():
        frame[0] = 7  # a broker writes offsets into batches
    assert feed.receiver.held_bytes == 0


def test_a_closed_connection_releases_its_stored_frames():
    buffers = FrameBuffers(NO_LIMIT)
    for size in (1000, MEBIBYTE):
        feed = Feed(FrameReceiver(buffers, MEBIBYTE), stream_of([frame_of(size)]))
        feed.receiver.is_holding = True
        while not feed.is_over:
            assert feed.read(NO_LIMIT) == []
        assert feed.receiver.has_held_frames
        feed.receiver.release()
        assert not feed.receiver.has_held_frames
        assert buffers.taken_bytes == 0


def test_free_buffers_are_kept_until_they_are_released():
    buffers = FrameBuffers(NO_LIMIT)
    first = buffers.take(MEBIBYTE)
    assert first is not None
    buffers.give_back(first)
    assert buffers.take(MEBIBYTE) is first
    buffers.give_back(first)
    buffers.free_unused()
    assert buffers.take(MEBIBYTE) is not first
