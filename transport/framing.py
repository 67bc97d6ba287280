"""Splits a stream of bytes into frames; frames that arrive complete are not copied.

    socket -> shared buffer -> |size|frame|size|frame|size|fra...
                                 complete frames: slices of the shared buffer
                                 partial frame:   moved to a buffer of its own, into which the
                                                  socket then writes directly

All connections of an event loop share one receive buffer, because asyncio gets the buffer, reads
into it and reports the result in one synchronous step. A frame is therefore valid only until the
next read; copy it to keep it longer. Buffers for partial frames come from a pool, because newly
allocated memory of this size causes page faults. Their total size is limited, and connections wait
until a buffer is available.

A receiver that cannot process more frames sets `is_holding`. Complete frames are then stored (those
in the shared buffer as a copy) until the receiver calls `held`; `put_back` also stores the current
frame. Nothing more may be read from the socket until then, so a connection stores at most the
content of one shared buffer.
"""

from collections.abc import Callable, Iterator
from struct import Struct

from ..protocol.primitives import ProtocolError

SHARED_BUFFER_BYTES = 128 << 10
POOL_KEEPS_BYTES = 8 << 20
LARGE_FRAME_BYTES = 2 << 20
SHARE_FOR_LARGE_FRAMES = 0.75
"""Larger frames may fill only this part of the limit. Otherwise a few clients that never finish
them would block all producers, whose requests have up to 1 MiB by default."""
MOVED_FROM_BYTES = 32 << 10
"""A partial frame with more bytes than this gets its own buffer; smaller parts are copied."""
_LEAST_POOLED_BYTES = 64 << 10
_SIZE = Struct(">i")  # frame size, without this field


class FrameBuffers:
    """The receive memory of one event loop: the shared buffer, and a pool for partial frames."""

    def __init__(self, limit_bytes: int) -> None:
        self.shared = memoryview(bytearray(SHARED_BUFFER_BYTES))
        self.limit_bytes = limit_bytes
        self.taken_bytes = 0
        self._free: dict[int, list[bytearray]] = {}
        self._free_bytes = 0
        self._waiting: list[Callable[[], None]] = []

    def take(self, size: int) -> bytearray | None:
        """Return a buffer of at least `size` bytes, or None if the limit is reached."""
        capacity = _capacity(size)
        share = SHARE_FOR_LARGE_FRAMES if capacity > LARGE_FRAME_BYTES else 1
        if self.taken_bytes and self.taken_bytes + capacity > self.limit_bytes * share:
            return None
        self.taken_bytes += capacity
        free = self._free.get(capacity)
        if free:
            self._free_bytes -= capacity
            return free.pop()
        return bytearray(capacity)

    @property
    def is_short(self) -> bool:
        """Whether connections are waiting for a buffer."""
        return bool(self._waiting)

    def give_back(self, buffer: bytearray) -> None:
        """Return a buffer to the pool, and let the waiting connections try again.

        They can take it even if the pool is full. A new buffer would be allocated while the caller
        still has this one, and both together would exceed the limit.
        """
        capacity = len(buffer)
        self.taken_bytes -= capacity
        free = self._free.setdefault(capacity, [])
        free.append(buffer)
        self._free_bytes += capacity
        waiting, self._waiting = self._waiting, []
        for retry in waiting:
            retry()
        if free and self._free_bytes > POOL_KEEPS_BYTES:
            self._free_bytes -= len(free.pop())

    def free_unused(self) -> None:
        """Free the unused buffers, which only avoid page faults during bursts."""
        self._free.clear()
        self._free_bytes = 0

    def wait(self, retry: Callable[[], None]) -> None:
        """Call `retry` once, when a buffer has been returned."""
        self._waiting.append(retry)


class FrameReceiver:
    """Splits the bytes of one connection into frames."""

    def __init__(
        self,
        buffers: FrameBuffers,
        max_frame_bytes: int,
        raised_limit: Callable[[], int] | None = None,
    ) -> None:
        """Refuse frames above both `max_frame_bytes` and the current result of `raised_limit`."""
        self._buffers = buffers
        self.limit(max_frame_bytes, raised_limit)
        self._partial_frame = b""  # the start of a frame, without its own buffer
        self._frame: bytearray | None = None
        self._frame_view: memoryview | None = None
        self._size = 0
        self._filled = 0
        self._is_yielded = False  # the frame in its own buffer was yielded, and is in use
        self._is_put_back = False
        self._held: memoryview | None = None
        self.is_holding = False
        """Store complete frames instead of yielding them; set by the user of the frames."""
        self.is_stalled = False
        """There is no buffer for the next frame: stop reading, and call `resume` later."""

    def limit(
        self,
        max_frame_bytes: int,
        raised_limit: Callable[[], int] | None = None,
        *,
        is_pooled: bool = True,
    ) -> None:
        """Change the limits. Without `is_pooled`, only very large frames take from the pool."""
        self._max_frame_bytes, self._raised_limit = max_frame_bytes, raised_limit
        self._moved_from_bytes = MOVED_FROM_BYTES if is_pooled else SHARED_BUFFER_BYTES

    @property
    def has_started_frame(self) -> bool:
        """Whether a frame has arrived only partially."""
        return bool(self._partial_frame) or self._frame is not None

    @property
    def has_held_frames(self) -> bool:
        """Whether complete frames are stored: stop reading, and get them with `held`."""
        return self._held is not None or (
            self._frame is not None and self._filled == self._size and not self._is_yielded
        )

    @property
    def held_bytes(self) -> int:
        """The size of the stored frames, without those in their own buffers."""
        return 0 if self._held is None else self._held.nbytes

    def get_buffer(self) -> memoryview:
        """Return the buffer for the next bytes from the socket."""
        if self._frame_view is not None:
            return self._frame_view[self._filled : self._size]
        head = len(self._partial_frame)
        self._buffers.shared[:head] = self._partial_frame
        return self._buffers.shared[head:]

    def received(self, count: int) -> Iterator[memoryview]:
        """Yield each frame that is complete after `count` more bytes; raises ProtocolError.

        Frames are valid until `end_event`. The iterator must be exhausted.
        """
        if self._frame_view is not None:
            self._filled += count
            yield from self._yield_own_frame(self._frame_view)
            return
        end = len(self._partial_frame) + count
        self._partial_frame = b""
        yield from self._split(self._buffers.shared[:end])

    def held(self) -> Iterator[memoryview]:
        """Yield the stored frames, like `received`."""
        if self._frame_view is not None:
            yield from self._yield_own_frame(self._frame_view)
        elif self._held is not None:
            held, self._held = self._held, None
            yield from self._split(held)

    def put_back(self) -> None:
        """Store the current frame and all later ones, to process them later."""
        self.is_holding = self._is_put_back = True

    def end_event(self) -> None:
        """Release the memory of the yielded frames."""
        if self._is_yielded:
            self._release_frame()

    def resume(self) -> bool:
        """Try again to get a buffer for the next frame; return whether there is one."""
        head = self._partial_frame
        self._partial_frame = b""
        self.is_stalled = False
        self._start_frame(head)
        return not self.is_stalled

    def release(self) -> None:
        """Release all memory when the connection closes."""
        self._held = None
        self._release_frame()

    def _release_frame(self) -> None:
        self._is_yielded = False
        if self._frame is not None:
            frame, self._frame, self._frame_view = self._frame, None, None
            self._buffers.give_back(frame)

    def _yield_own_frame(self, view: memoryview) -> Iterator[memoryview]:
        if self._filled == self._size and not self.is_holding:
            yield view[: self._size]
            self._is_yielded = not self._is_put_back
            self._is_put_back = False

    def _split(self, view: memoryview) -> Iterator[memoryview]:
        position, end = 0, len(view)
        while end - position >= 4:
            (size,) = _SIZE.unpack_from(view, position)
            if not 0 <= size <= self._max_frame_bytes:
                self._check_size(size)
            if end - position - 4 < size:
                break
            if self.is_holding:
                self._hold_frames(view[position:])
                return
            yield view[position + 4 : position + 4 + size]
            if self._is_put_back:
                self._is_put_back = False
                self._hold_frames(view[position:])
                return
            position += 4 + size
        if position < end:
            self._start_frame(bytes(view[position:]))

    def _check_size(self, size: int) -> None:
        """Raise ProtocolError for a negative size, or one above both limits."""
        limit = self._max_frame_bytes
        if self._raised_limit is not None:
            limit = max(limit, self._raised_limit())
        if not 0 <= size <= limit:
            raise ProtocolError(f"a frame size of {size} bytes is outside the range 0 to {limit}")

    def _hold_frames(self, view: memoryview) -> None:
        """Store these frames; copy them if they are in the shared buffer."""
        is_shared = view.obj is self._buffers.shared.obj
        self._held = memoryview(bytearray(view)) if is_shared else view

    def _start_frame(self, head: bytes) -> None:
        """Store a partial frame, in a buffer for the whole frame if its size is known."""
        if len(head) >= 4:
            (self._size,) = _SIZE.unpack_from(head)
            if self._size + 4 > SHARED_BUFFER_BYTES or len(head) > self._moved_from_bytes:
                self._frame = self._buffers.take(self._size)
                if self._frame is not None:
                    self._frame_view = memoryview(self._frame)
                    self._filled = len(head) - 4
                    self._frame_view[: self._filled] = head[4:]
                    return
                self.is_stalled = True
        self._partial_frame = head


def _capacity(size: int) -> int:
    """Round up to a power of two, so that buffers can be reused for other sizes."""
    return max(_LEAST_POOLED_BYTES, 1 << (size - 1).bit_length())
