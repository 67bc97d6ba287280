"""Serves JSON over HTTP on 127.0.0.1, through which tests control brokers.

    POST /TOKEN/faults    {"fault": "disk_full"}    ->  answer("POST", "/faults", {...})
                                                    ->  200 {"id": 1}
    BadInput("unknown fault ...")                   ->  400 {"error": "unknown fault ..."}

The random token in the path keeps other users and web pages out. Connections have no time limit,
because clients keep them open between requests.
"""

import json
import logging
import secrets
from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import Any, Final, cast

from ..hosting.http_server import HttpServer, Limits, Request, Response

HOST: Final = "127.0.0.1"
LIMITS: Final = Limits(head_bytes=64 << 10, body_bytes=1 << 20)
MAX_DEPTH: Final = 32

type Answer = Callable[[str, str, dict[str, Any]], Awaitable[Any]]
"""Receives the method, the path without the token, and the body; returns the response."""

log = logging.getLogger("minikafka.testing")


class BadInput(Exception):
    """The request is wrong; the message is one sentence that says how to correct it."""

    status = HTTPStatus.BAD_REQUEST


class NotFound(BadInput):
    """The path or the object in it does not exist."""

    status = HTTPStatus.NOT_FOUND


def find_route[T](routes: Mapping[str, T], method: str, path: str) -> tuple[T, list[str]]:
    """Return the value for a request, and the parts of its path that stand for ID in the route.

    Raises NotFound with the known requests.
    """
    parts = path.split("/")
    for route, value in routes.items():
        route_method, _, pattern = route.partition(" ")
        pairs = list(zip(pattern.split("/"), parts, strict=False))
        is_equal = all(each in ("ID", part) for each, part in pairs)
        if route_method == method and pattern.count("/") == path.count("/") and is_equal:
            return value, [part for each, part in pairs if each == "ID"]
    raise NotFound(f"unknown request: {method} {path}; known: {', '.join(routes)}")


class JsonServer(HttpServer):
    """Serves requests whose path begins with a random token."""

    def __init__(self, answer: Answer) -> None:
        super().__init__(LIMITS)
        self.url = ""
        """http://127.0.0.1:PORT/TOKEN, known after `start`."""
        self._answer = answer
        self._token = secrets.token_urlsafe(16)

    async def start(self) -> str:
        """Listen on a free port, and return the URL."""
        _, port = await self.serve(HOST, 0)
        self.url = f"http://{HOST}:{port}/{self._token}"
        return self.url

    async def respond(self, request: Request) -> Response:
        """Return the result of `answer`, unless the token or the body is wrong."""
        token, _, path = request.target.removeprefix("/").partition("/")
        try:
            if not secrets.compare_digest(token.encode(), self._token.encode()):
                raise NotFound("the path has no valid token: use the URL in MINIKAFKA_FAULTS")
            result = await self._answer(request.method, f"/{path}", _parse(request.body))
        except BadInput as error:
            return self.refusal(error.status, str(error))
        except Exception as error:
            log.exception("%s /%s failed", request.method, path)
            reason = f"{type(error).__name__}: {error}"
            return self.refusal(HTTPStatus.INTERNAL_SERVER_ERROR, reason)
        return _json(HTTPStatus.OK, result)

    def refusal(self, status: HTTPStatus, reason: str) -> Response:
        """Return the reason in a JSON object."""
        return _json(status, {"error": reason})


def _json(status: HTTPStatus, value: Any) -> Response:
    return Response(status, [json.dumps(value).encode()], "application/json")


def _parse(body: bytes) -> dict[str, Any]:
    """Return the JSON object of a request; an empty body stands for {}."""
    try:
        parsed: object = json.loads(body or b"{}")
        _check_depth(parsed, MAX_DEPTH)
    except RecursionError as error:
        raise BadInput(f"the body is nested more than {MAX_DEPTH} levels deep") from error
    except ValueError as error:
        raise BadInput(f"the body is not valid JSON: {error}") from error
    if not isinstance(parsed, dict):
        raise BadInput("the body must be a JSON object")
    return cast(dict[str, Any], parsed)


def _check_depth(value: Any, levels: int) -> None:
    """Raise RecursionError, as the parser does much later, if the value has more levels."""
    if isinstance(value, dict | list):
        if levels == 0:
            raise RecursionError
        container = cast(dict[str, Any] | list[Any], value)
        for each in container.values() if isinstance(container, dict) else container:
            _check_depth(each, levels - 1)
