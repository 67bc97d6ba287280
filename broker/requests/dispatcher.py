"""The one way into a handler, and the hooks on that way.

    decoded from a connection  ─┐
    repeated produce request   ─┼─> before hooks -> handler -> response -> after hooks -> sent
    forwarded by a broker      ─┘

A *before hook* gets the exchange and the request. If it returns True, it has taken the request:
later hooks and the handler do not run, and the hook must answer or close the exchange, now or
later. A produce request and its records are reused after the call, so a hook must copy such a
request to keep it or to change it.

An *after hook* gets the exchange when its response is next to be sent, whether a handler or a hook
has made it. If the hook closes the exchange, the response is not sent.
"""

from collections.abc import Callable, Coroutine
from types import GeneratorType
from typing import Any, cast

from ..runtime.step_type import Steps
from ..runtime.steps import begin
from .context import Context
from .exchange import Exchange, Handle, Route

type FindRoute = Callable[[int, int], Route | None]
"""Returns the route for an API key and a version; None if they are not supported."""


class Dispatcher:
    """The routes and the hooks of one node."""

    __slots__ = ("after", "before", "find_route")

    def __init__(self, find_route: FindRoute) -> None:
        self.find_route = find_route
        self.before: list[Callable[[Exchange, Any], bool]] = []
        self.after: list[Callable[[Exchange], None]] = []

    def dispatch(self, exchange: Exchange, request: Any, handle: Handle, context: Context) -> None:
        """Pass a request through the before hooks to its handler, and take the response.

        `handle` is the handler of the exchange's route, or a shortcut for it.
        """
        for hook in self.before:
            if hook(exchange, request):
                return
        response = handle(exchange, request, context)
        if response is None:
            return
        if isinstance(response, GeneratorType):
            response = begin(cast(Steps[Any], response))
        if isinstance(response, Coroutine):
            exchange.answer_later(cast(Coroutine[Any, Any, Any], response))
        else:
            exchange.answer(response)
