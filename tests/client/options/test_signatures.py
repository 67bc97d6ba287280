"""The annotations of a user's code may have names that only type checkers import."""

import runpy

PROGRAM = """
import contextlib
from minikafka import Producer
from minikafka.cli.work.handler_import import _checked
from minikafka.tasks import Queue

@contextlib.asynccontextmanager
async def lifespan() -> AsyncIterator[None]:
    yield

def pack(fruits: shop.Basket[str] | None) -> Parcel: ...

class ShopProducer(Producer):
    def __init__(self, *, bootstrap_servers: Address) -> None:
        super().__init__(bootstrap_servers=bootstrap_servers)

Queue("packing", lifespan=lifespan).task(pack)
_checked("pack", pack)
ShopProducer.from_config({"bootstrap.servers": "127.0.0.1:1"})
"""


def test_tasks_lifespans_handlers_and_clients_may_have_deferred_annotations(tmp_path):
    (path := tmp_path / "packing.py").write_text(PROGRAM)
    runpy.run_path(str(path))
