"""Server-Sent Events: a response that lasts until the browser closes it.

event: messages
data: {"messages": [...], "skipped": 0}
"""

import json
import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, Final

from aiohttp import web

from ..client.errors import KafkaError

MAX_STREAMS: Final = 50
HEADERS: Final = {"Content-Type": "text/event-stream", "X-Accel-Buffering": "no"}
"""Without the second header, nginx holds events back until its buffer is full."""

log = logging.getLogger("minikafka.ui")


class Streams:
    """The open responses of a server, whose number is limited."""

    def __init__(self) -> None:
        self._count = 0

    async def send(
        self, request: web.Request, name: str, values: AsyncGenerator[Any]
    ) -> web.StreamResponse:
        """Send each value as an event with this name, until the browser disconnects."""
        if self._count >= MAX_STREAMS:
            raise web.HTTPServiceUnavailable(reason="too many pages are open: close some of them")
        self._count += 1
        try:
            async with aclosing(values):
                value = await anext(values)  # An error still gets a status of its own.
                response = web.StreamResponse(headers=HEADERS)
                await response.prepare(request)
                try:
                    await response.write(_encode(name, value))
                    async for value in values:
                        await response.write(_encode(name, value))
                except KafkaError, ConnectionError:
                    pass  # The page sends the request again.
                except Exception:
                    log.exception("cannot continue %s", request.path)
                return response
        finally:
            self._count -= 1


def _encode(name: str, value: Any) -> bytes:
    return f"event: {name}\ndata: {json.dumps(value)}\n\n".encode()
