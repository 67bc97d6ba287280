"""Calls the web UI's server as its page does."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any, NamedTuple

import pytest
from aiohttp import ClientResponse, ClientSession

from minikafka.ui.guard import TOKEN_HEADER
from minikafka.ui.listener import Listener
from minikafka.ui.server import Settings, serve

from ..support.waiting import DEADLINE_S


class Answer(NamedTuple):
    """The status and the JSON value of a response."""

    status: int
    value: Any


class Page:
    """A browser that has opened the URL with the token."""

    def __init__(self, session: ClientSession, token: str) -> None:
        self.session = session
        self.token = token

    async def request(self, method: str, path: str, body: Any = None, **headers: str) -> Answer:
        """Send a request with the token, unless `headers` has another one."""
        headers = {TOKEN_HEADER: self.token, **headers}
        async with self.session.request(method, path, json=body, headers=headers) as response:
            return Answer(response.status, await response.json())

    async def get(self, path: str, **headers: str) -> Any:
        """Return the value at a path, which must exist."""
        status, value = await self.request("GET", path, **headers)
        assert status == 200, value
        return value

    async def wait_for(self, path: str, condition: Callable[[Any], object]) -> Any:
        """Return the value at a path when it is as expected.

        Nodes learn of a change one after the other, and the server keeps answers for seconds.
        """
        answer = None
        try:
            async with asyncio.timeout(DEADLINE_S):
                while True:
                    answer = await self.request("GET", path)
                    if answer.status == 200 and condition(answer.value):
                        return answer.value
                    await asyncio.sleep(0.05)
        except TimeoutError:
            pytest.fail(f"{path} is not as expected after {DEADLINE_S:.0f} s: {answer}")


async def values_of(response: ClientResponse) -> AsyncIterator[Any]:
    """Yield the values of Server-Sent Events."""
    assert response.content_type == "text/event-stream"
    async for line in response.content:
        if line.startswith(b"data: "):
            yield json.loads(line.removeprefix(b"data: "))


@asynccontextmanager
async def open_page(
    bootstrap_servers: str, nodes_url: str = "", metrics_address: str = ""
) -> AsyncIterator[Page]:
    """Start a server for this cluster, and open its page."""
    listener = Listener("127.0.0.1:0", "--listen")
    settings = Settings(
        bootstrap_servers, listener.token, metrics_address=metrics_address, nodes_url=nodes_url
    )
    serving = asyncio.create_task(serve(settings, listener.socket))
    base, _, token = listener.url.partition("/#token=")
    try:
        async with ClientSession(base) as session:
            yield Page(session, token)
    finally:
        serving.cancel()
        await serving
