"""Converts the methods of the asyncio clients to methods that block."""

# pyright: reportPrivateUsage=false

import functools
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterator
from typing import Any, Concatenate, Protocol, get_origin

from ..errors import ClientNotRunning, KafkaError
from .background_loop import BackgroundLoop, background_loop


class BlockingClient[Wrapped](Protocol):
    """A blocking client: it wraps an object that runs in the background loop."""

    _background: BackgroundLoop
    """The background loop of the wrapped object."""

    @property
    def _asyncio_client(self) -> Wrapped:
        """The wrapped object; only the thread of the background loop uses it."""
        ...


def blocking[Wrapped, **P, Result](
    method: Callable[Concatenate[Wrapped, P], Coroutine[Any, Any, Result]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], Result]:
    """Convert an async method to one that blocks until the result is there."""

    @functools.wraps(method, updated=())  # Its attributes may mark it as a coroutine function.
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> Result:
        return client._background.run(method(client._asyncio_client, *args, **kwargs))

    return run


def in_loop[Wrapped, **P, Result](
    method: Callable[Concatenate[Wrapped, P], Result],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], Result]:
    """Convert a method that is not async to one that runs in the thread of the background loop."""

    async def call(client: Wrapped, *args: P.args, **kwargs: P.kwargs) -> Result:
        return method(client, *args, **kwargs)

    return functools.wraps(method)(blocking(call))


def iterating[Wrapped, **P, Result](
    method: Callable[Concatenate[Wrapped, P], AsyncGenerator[Result]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], Iterator[Result]]:
    """Convert an async generator to one that blocks; the loop closes it if the caller drops it."""

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> Iterator[Result]:
        values = method(client._asyncio_client, *args, **kwargs)

        async def take() -> Result | None:
            return await anext(values, None)

        while (value := client._background.run(take())) is not None:
            yield value

    return run


def starting[Starting: BlockingClient[Any]](
    method: Callable[[Any], Coroutine[Any, Any, object]],
) -> Callable[[Starting], Starting]:
    """Convert an async method that starts a client; it may have been created before a fork."""

    @functools.wraps(method)
    def start(client: Starting) -> Starting:
        background = background_loop()
        background.run(method(client._asyncio_client))
        client._background = background
        return client

    return start


def delivering[Wrapped, **P](
    method: Callable[Concatenate[Wrapped, P], Coroutine[Any, Any, None]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], None]:
    """Convert an async method that completes futures, and wait for their callbacks too."""
    call = blocking(method)

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> None:
        try:
            call(client, *args, **kwargs)
        except KafkaError:
            client._background.wait_for_callbacks()
            raise
        client._background.wait_for_callbacks()

    return run


def finishing[Wrapped, **P](
    method: Callable[Concatenate[Wrapped, P], Coroutine[Any, Any, None]],
) -> Callable[Concatenate[BlockingClient[Wrapped], P], None]:
    """Convert `flush` or `close`, which clean-up code also calls at exit and in forked children."""
    call = delivering(method)

    @functools.wraps(method)
    def run(client: BlockingClient[Wrapped], *args: P.args, **kwargs: P.kwargs) -> None:
        try:
            call(client, *args, **kwargs)
        except ClientNotRunning:
            if not client._background.is_over:
                raise

    return run


def same_options[**P](
    client_class: Callable[P, Any],
) -> Callable[[Callable[..., None]], Callable[Concatenate[Any, P], None]]:
    """Give a constructor the parameters of the asyncio class, which may have type arguments."""

    def decorate(init: Callable[..., None]) -> Callable[Concatenate[Any, P], None]:
        return functools.wraps((get_origin(client_class) or client_class).__init__)(init)

    return decorate
