"""The blocking clients: the same clients for scripts, notebooks and threads, without asyncio.

    from minikafka.sync import AdminClient, Cluster, Consumer, Producer

    any thread ──coroutine──> background loop ──result or exception──> the thread that waits

Each class has the parameters and most methods of the asyncio class with the same name, and runs
that class in a background loop. Use `with` and `for` instead of `async with` and `async for`, and
no `await`. There are some differences:

- They lack `Consumer.positions`, and attributes that repeat an option, such as `group_id`. They do
  not work in subinterpreters.
- `Producer.send` returns a concurrent.futures.Future, which cannot be cancelled. Errors of records
  are logged at once, even if the program checks their futures. After a timeout of `result`, the
  record may still be written. `ShareConsumer.acknowledge` returns nothing: call `commit`.
- Each call passes through another thread, which takes a tenth of a millisecond or more.
  `Producer.send` and `send_many` do not wait for that thread, unless the topic is new or the buffer
  is full, or with gevent.
- A consumer's calls for records and its loops pass through that thread once for many records.
  Positions and commits cover only the records that the program has been given.
- All classes are thread-safe. With automatic commits, a `Consumer` has one reader at a time, which
  may pass it to another thread. Without them, threads may share it, and each record goes to one.
- Rebalance listeners and callbacks of futures run in threads of their own, and may call clients.
  So may a logging handler, also for the client's own warnings. `flush` and `close` wait for the
  callbacks; `result` does not. A callback that is added to a finished future runs at once, perhaps
  before those of earlier records.
- Deserializers run in the thread that asks for the record, once for each record unless they are
  interrupted. A consumer runs one at a time, so they may have state. A thread that waits for
  another one's deserializer raises KafkaTimeout after `default_api_timeout_ms`.
- Serializers and partitioners likewise run in the thread that sends, once for each record and one
  at a time. The wait for another thread's turn ends after `max_block_ms`.
- Ctrl-C interrupts a call, and the client remains usable. An interrupted read skips no record. If
  threads share the consumer, they may get some records twice.

All clients of a process share one background loop (`client/blocking/background_loop.py`).
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from .background_loop import keep_logging_out_of_loop

if TYPE_CHECKING:
    from .admin import AdminClient, DeadLetterTopic
    from .cluster import Broker, BrokerTopic, Cluster, Partition, Replica, Topic
    from .consumer import Consumer
    from .producer import Producer
    from .share_consumer import ShareConsumer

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

_MODULES: Final = dict.fromkeys(__all__, "cluster") | {
    "AdminClient": "admin",
    "Consumer": "consumer",
    "DeadLetterTopic": "admin",
    "Producer": "producer",
    "ShareConsumer": "share_consumer",
}


def load(name: str) -> Any:
    """Import one of the classes; a short program would spend half its time on the others."""
    if name not in _MODULES:
        raise AttributeError(f"module 'minikafka.sync' has no attribute {name!r}")
    found = getattr(import_module(f".{_MODULES[name]}", __package__), name)
    keep_logging_out_of_loop()
    return found


if not TYPE_CHECKING:  # Type checkers would accept any name.
    __getattr__ = load
