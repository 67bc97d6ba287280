"""The blocking clients: the same clients for scripts, notebooks and threads, without asyncio.

    from minikafka.sync import AdminClient, Cluster, Consumer, Producer

Each class has the parameters and most methods of the asyncio class with the same name, and runs
that class in a background thread. Use `with` and `for` instead of `async with` and `async for`, and
no `await`. There are some differences:

- The classes lack `Consumer.positions`, and attributes that repeat an option, such as `group_id`.
  They do not work in subinterpreters.
- `Producer.send` returns a concurrent.futures.Future, which cannot be cancelled. If its `result`
  times out, the record may still be written. The producer also logs each record that fails.
- `ShareConsumer.acknowledge` returns nothing. Call `commit` to learn whether it has succeeded.
- A call that waits for the background thread takes a tenth of a millisecond or more. Most calls of
  `Producer.send` and most reads do not have to wait for it.
- All classes are thread-safe. Threads may share a `Consumer`, and each record goes to one of them.
  In a group, that needs `max_unacknowledged` or `enable_auto_commit=False`.
- Rebalance listeners and callbacks of futures run in threads of their own, and may call clients.
  So may logging handlers. `flush` and `close` wait for the callbacks, but `result` does not.
- Serializers, deserializers and partitioners run in the thread that sends or reads. A client runs
  only one of them at a time, so they may have state.
- Ctrl-C interrupts a call, and the client remains usable. An interrupted read skips no record, but
  threads that share the consumer may then get some records twice.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from .client.blocking.background_loop import keep_logging_out_of_loop

if TYPE_CHECKING:
    from .client.blocking.admin import AdminClient
    from .client.blocking.cluster import Broker, BrokerTopic, Cluster, Partition, Replica, Topic
    from .client.blocking.consumer import Consumer
    from .client.blocking.producer import Producer
    from .client.blocking.share_consumer import ShareConsumer
    from .worker.dead_letters.blocking import DeadLetterTopic

__all__ = [
    "AdminClient",
    "Broker",
    "BrokerTopic",
    "Cluster",
    "Consumer",
    "DeadLetterTopic",
    "Partition",
    "Producer",
    "Replica",
    "ShareConsumer",
    "Topic",
]

_MODULES: Final = dict.fromkeys(__all__, "client.blocking.cluster") | {
    "AdminClient": "client.blocking.admin",
    "Consumer": "client.blocking.consumer",
    "DeadLetterTopic": "worker.dead_letters.blocking",
    "Producer": "client.blocking.producer",
    "ShareConsumer": "client.blocking.share_consumer",
}

if not TYPE_CHECKING:  # Type checkers would accept any name.

    def __getattr__(name: str) -> Any:
        """Load a class on its first use; a short program would spend half its time on the rest."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        value = globals()[name] = getattr(import_module(f".{_MODULES[name]}", __package__), name)
        keep_logging_out_of_loop()
        return value


def __dir__() -> list[str]:
    """Return the public names, for completion in interactive shells."""
    return __all__.copy()
