"""A new API needs its messages, its handler and one row, as CONTRIBUTING.md says."""

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from minikafka.broker import handlers
from minikafka.broker.requests import routes
from minikafka.broker.requests.api import FORWARDED, IN_TURN, UNCONFIRMED, Api
from minikafka.broker.requests.permissions import ANYONE
from minikafka.cli.inspect.api import list_row
from minikafka.protocol import api as messages
from minikafka.protocol.api.api_versions import ApiVersionsRequest

from ..handlers.following import follow
from ..in_process import serving

MESSAGES = '''"""Envelope (key 58): ask for the id of the active controller."""
from ..codec import field, message
from ..primitives import INT32

@message(key=58, versions="0", flexible="none")
class EnvelopeRequest:
    addend: int = field(INT32)

@message(key=58, versions="0", flexible="none")
class EnvelopeResponse:
    total: int = field(INT32)
'''
HANDLER = """from ...protocol.api.envelope import EnvelopeResponse

def handle(exchange, request, context):
    return EnvelopeResponse(total=request.addend + context.config.node_id)
"""
ROW = Api("envelope", (0, 0), IN_TURN, FORWARDED, UNCONFIRMED, 9, ANYONE)


@pytest.fixture
def new_api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    packages = {messages: MESSAGES, handlers: HANDLER}
    for package, source in packages.items():
        folder = tmp_path / package.__name__
        folder.mkdir()
        (folder / "envelope.py").write_text(source)
        monkeypatch.setattr(package, "__path__", [*package.__path__, str(folder)])
    monkeypatch.setitem(routes.APIS, ROW.key, ROW)
    caches = (messages._load, routes.find_route, routes.served_until)
    for cache in caches:
        cache.cache_clear()
    yield
    for cache in caches:
        cache.cache_clear()
    for package in packages:
        sys.modules.pop(f"{package.__name__}.envelope", None)


@pytest.mark.usefixtures("new_api")
async def test_a_new_api_is_advertised_served_forwarded_and_listed(tmp_path: Path) -> None:
    request = messages.request_class(ROW.key)(addend=40)
    async with serving(tmp_path / "a") as node, serving(tmp_path / "b", node_id=2) as leader:
        listed = (await node.call(ApiVersionsRequest(), 0)).api_keys
        assert ROW.key in [each.api_key for each in listed]
        assert (await node.call(request, 0)).total == 41
        follow(node, leader)
        assert (await node.call(request, 0)).total == 42
    assert list_row(ROW.key)[:3] == (58, "Envelope", "0")
    assert messages.declared_apis().keys() == routes.APIS.keys()
