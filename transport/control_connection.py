"""The client side of a connection to a control port, for clients and for other nodes.

It carries one request at a time, in the frames of `protocol/control_frame`. Any failure closes it,
including the cancellation of a request: otherwise its response would be taken for that of the next.
"""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

from ..protocol.control_frame import (
    KEEP_ALIVE,
    MAX_ANSWER_BYTES,
    SIZE,
    Known,
    decode,
    encode,
    payload_size,
)
from ..protocol.primitives import ProtocolError

if TYPE_CHECKING:
    from ssl import SSLObject


class ControlConnection(asyncio.StreamReaderProtocol):
    """One connection to a control port, from `Connector.connect_control`."""

    def __init__(self) -> None:
        self.on_keep_alive: Callable[[], None] = lambda: None
        self._reader = asyncio.StreamReader()
        self._socket: asyncio.Transport
        self._has_socket = False
        super().__init__(self._reader)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio when the socket is connected."""
        self._socket = cast(asyncio.Transport, transport)
        self._has_socket = True
        super().connection_made(transport)

    @property
    def is_closed(self) -> bool:
        """Whether either side has closed the connection."""
        return self._socket.is_closing() or self._reader.at_eof()

    @property
    def tls(self) -> SSLObject | None:
        """The state of TLS; None without it."""
        return self._socket.get_extra_info("ssl_object")

    async def exchange(
        self,
        request: object,
        cluster_id: str,
        known: Known,
        on_progress: Callable[[], None] | None = None,
    ) -> tuple[str, Any]:
        """Return the other node's cluster id and its response, of one of the `known` classes.

        `on_progress` is called whenever a part of the response has arrived, and more must follow.
        Raises ConnectionError with the reason.
        """
        try:
            if self._socket.is_closing():
                raise EOFError
            self._socket.write(encode(request, cluster_id))
            while (head := await self._reader.readexactly(SIZE.size)) == KEEP_ALIVE:
                self.on_keep_alive()
            payload = await self._read(payload_size(head, MAX_ANSWER_BYTES), on_progress)
            return decode(payload, known)
        except (OSError, EOFError, ProtocolError) as error:
            self.close()
            reason = "the connection was lost" if isinstance(error, EOFError) else str(error)
            raise ConnectionError(reason) from error
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        """Close at once, without sending buffered data."""
        if self._has_socket:
            self._socket.abort()

    async def _read(self, size_bytes: int, on_progress: Callable[[], None] | None) -> bytes:
        parts: list[bytes] = []
        while size_bytes:
            if parts and on_progress is not None:
                on_progress()
            if not (part := await self._reader.read(size_bytes)):
                raise EOFError
            parts.append(part)
            size_bytes -= len(part)
        return b"".join(parts)
