"""The server's side of TLS, between the transport of a socket and a buffered protocol.

    socket ──> incoming ──> decrypted straight into the protocol's buffer
    socket <── outgoing <── write

asyncio's own TLS layer hides a connection until its handshake has succeeded, and buffers half a
megabyte for it. Here the protocol gets the connection at once, so that it can count it, limit its
time and learn why a handshake failed. At most one read and one write wait in memory.
"""

import asyncio
import contextlib
import ssl
from collections.abc import Callable
from typing import Any, Final, cast

from ..protocol.primitives import Buffer

HANDSHAKE_READ_BYTES: Final = 4 << 10
"""Small, because `incoming` keeps its largest size and the client is still unknown."""


class TlsServer(asyncio.BufferedProtocol, asyncio.Transport):
    """The protocol of the socket's transport, and the transport of the given protocol."""

    def __init__(
        self,
        protocol: asyncio.BufferedProtocol,
        context: ssl.SSLContext,
        buffer: memoryview,
        *,
        on_handshake: Callable[[bytes | None], None],
        on_error: Callable[[str], None],
    ) -> None:
        """All connections of a loop may share one `buffer` for encrypted bytes.

        `on_handshake` gets the client's verified certificate in DER, if it has one, before the
        protocol gets any bytes. `on_error` gets the reason why the connection is about to close.
        """
        self._protocol, self._buffer = protocol, buffer
        self._on_handshake, self._on_error = on_handshake, on_error
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self._socket: asyncio.Transport
        self._is_established = self._is_paused = False
        self._has_rest = False
        """Whether bytes of the last read may be left; the socket is not read until they are."""

    # The protocol of the socket

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Called by asyncio: give the connection to the protocol."""
        self._socket = cast(asyncio.Transport, transport)
        self._socket.set_write_buffer_limits(0)
        self._protocol.connection_made(self)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Called by asyncio: return the buffer for encrypted bytes."""
        return self._buffer if self._is_established else self._buffer[:HANDSHAKE_READ_BYTES]

    def buffer_updated(self, nbytes: int) -> None:
        """Called by asyncio when encrypted bytes have arrived."""
        self._incoming.write(self._buffer[:nbytes])
        if self._is_established or self._shake_hands():
            self._has_rest = True
            self._deliver()

    def pause_writing(self) -> None:
        """Called by asyncio when the socket is full."""
        self._protocol.pause_writing()

    def resume_writing(self) -> None:
        """Called by asyncio when the socket has taken all bytes."""
        self._protocol.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        """Called by asyncio: tell the protocol, and free the state of TLS at once."""
        self._protocol.connection_lost(exc)
        del self._protocol, self._on_handshake, self._on_error  # They refer to this object.

    def _shake_hands(self) -> bool:
        """Continue the handshake; return whether it has succeeded."""
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            self._flush()
            return False
        except ssl.SSLError as error:
            self._fail(error)
            return False
        self._flush()
        self._is_established = True
        self._on_handshake(self._tls.getpeercert(binary_form=True))
        return True

    def _deliver(self) -> None:
        """Give the protocol what has arrived, until it pauses."""
        while self._has_rest and not self._is_paused and not self._socket.is_closing():
            try:
                count = self._decrypt_into(cast(memoryview, self._protocol.get_buffer(-1)))
            except ssl.SSLError as error:
                self._fail(error)
                return
            if self._outgoing.pending and self._tls.version() == "TLSv1.2":
                self._end("renegotiation is not supported")  # Else its refusals would pile up.
            elif count:
                self._protocol.buffer_updated(count)
            elif self._has_rest:  # The client has ended TLS.
                self.close()

    def _decrypt_into(self, buffer: memoryview) -> int:
        """Fill the buffer with as many records as have arrived; return the number of bytes."""
        read, filled, size = cast(Callable[[int, memoryview], int], self._tls.read), 0, len(buffer)
        try:
            while filled < size and (count := read(size - filled, buffer[filled:])):
                filled += count
                if filled < size and not self._incoming.pending:
                    self._has_rest = False
                    break
        except ssl.SSLWantReadError:
            self._has_rest = False
        except ssl.SSLZeroReturnError:
            pass
        return filled

    def _flush(self) -> None:
        if self._outgoing.pending and not self._socket.is_closing():
            self._socket.write(self._outgoing.read())

    def _fail(self, error: ssl.SSLError) -> None:
        reason = getattr(error, "verify_message", None) or error.reason or "unknown error"
        self._end(reason.lower().replace("_", " "))

    def _end(self, reason: str) -> None:
        self._flush()  # The alert tells the client the reason.
        self._on_error(reason)
        self._socket.abort()

    # The transport of the protocol

    def write(self, data: Buffer) -> None:
        """Encrypt and send the bytes."""
        try:
            sent = self._tls.write(data)
            while sent < len(data):
                sent += self._tls.write(memoryview(data)[sent:])
        except ssl.SSLError:
            self._socket.abort()
        self._flush()

    def pause_reading(self) -> None:
        """Give the protocol no further bytes until `resume_reading`."""
        self._is_paused = True
        if not self._socket.is_closing():
            self._socket.pause_reading()

    def resume_reading(self) -> None:
        """Deliver the rest of the last read, and then read the socket again."""
        self._is_paused = False
        if self._has_rest:
            asyncio.get_running_loop().call_soon(self._resume)
        else:
            self._resume()

    def _resume(self) -> None:
        self._deliver()
        if not self._is_paused and not self._socket.is_closing():
            self._socket.resume_reading()

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """Return "ssl_object", or what the socket's transport knows."""
        return self._tls if name == "ssl_object" else self._socket.get_extra_info(name, default)

    def is_closing(self) -> bool:
        """Return whether the connection is closed or about to be."""
        return self._socket.is_closing()

    def close(self) -> None:
        """End TLS and close the socket, without waiting for the client to do the same."""
        if self._is_established:
            with contextlib.suppress(ssl.SSLError):
                self._tls.unwrap()
            self._flush()
        self._socket.close()

    def abort(self) -> None:
        """Close the socket at once."""
        self._socket.abort()
