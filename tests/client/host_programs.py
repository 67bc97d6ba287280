"""The programs of test_hosts.py: `python host_programs.py NAME`, or applications for gunicorn.

The environment names the broker and two topics. A program writes COUNT records to OUTPUT, with a
linger time that only the end of the producer cuts short. Or it reads the COUNT records of INPUT, in
a group of the same name. It prints "ready" when the test may send its signal.
"""

import asyncio
import atexit
import contextlib
import functools
import itertools
import logging
import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Callable
from typing import Any

import minikafka
from minikafka import ClientNotRunning, RebalanceListener, sync
from minikafka.client.lifecycle import process_end

COUNT = 10
FAILS_AT = 3
ADDRESS, INPUT, OUTPUT = (os.environ.get(name, "") for name in ("BROKER", "INPUT", "OUTPUT"))
PRODUCER: dict[str, Any] = {"bootstrap_servers": ADDRESS, "linger_ms": 80_000}
CONSUMER: dict[str, Any] = {
    "bootstrap_servers": ADDRESS,
    "group_id": INPUT,
    "auto_offset_reset": "earliest",
    "auto_commit_interval_ms": 600_000,
}


def send(producer: sync.Producer | None = None, count: int = COUNT) -> sync.Producer:
    producer = producer or sync.Producer(**PRODUCER).start()
    producer.send_many(OUTPUT, [b"v"] * count)
    return producer


class Committing(RebalanceListener):
    """A listener that commits before its partitions are revoked."""

    def __init__(self, consumer: sync.Consumer) -> None:
        self._consumer = consumer

    def on_partitions_revoked(self, revoked: Any) -> None:
        self._consumer.commit()


def process(event: Callable[[], object] = lambda: None, consumer: Any = None) -> list[Any]:
    """Read all records with a consumer that is never closed; the event comes in their middle."""
    consumer = consumer or sync.Consumer(**CONSUMER).start()
    consumer.subscribe([INPUT], listener=Committing(consumer))
    (records,) = consumer.getmany(60_000).values()
    for record in records:
        send_one()
        if record.offset == FAILS_AT:
            event()
    return records


def process_and_commit(consumer: Any = None) -> None:
    consumer = consumer or sync.Consumer(**CONSUMER).start()
    consumer.commit(process(consumer=consumer))


@functools.cache
def shared_producer() -> sync.Producer:
    return sync.Producer(**PRODUCER).start()


def send_one() -> None:
    send(shared_producer(), 1)


def fail() -> None:
    raise ZeroDivisionError


def wait_for_signal() -> None:
    print("ready", flush=True)
    while True:
        threading.Event().wait(0.1)  # Python misses a signal that comes just before a wait.


def script_fails() -> None:
    process(fail)


def script_fails_and_closes() -> None:
    with contextlib.closing(sync.Consumer(**CONSUMER).start()) as consumer:
        process(fail, consumer)


def compute() -> None:
    """Stay in a call into C, during which Python runs no signal handler."""
    sum(itertools.repeat(0))


def script_computes() -> None:
    with sync.Producer(**PRODUCER):
        send().close()
        assert signal.getsignal(signal.SIGTERM) is not signal.SIG_DFL
    assert signal.getsignal(signal.SIGTERM) is signal.SIG_DFL
    print("ready", flush=True)
    compute()


def script_exits() -> None:
    process(lambda: sys.exit(3))


def script_waits() -> None:
    process(wait_for_signal)


def script_handles_sigterm() -> None:
    """Its handler passes the signal on to the previous one, as some frameworks do."""
    producer = shared_producer()

    def stop(number: int, frame: Any) -> None:
        if callable(previous):
            previous(number, frame)
        send(producer, COUNT - FAILS_AT - 1).close()
        sys.exit()

    previous = signal.signal(signal.SIGTERM, stop)
    process(wait_for_signal)


def script_ends_before_sigterm() -> None:
    """The signal comes while the exit closes the consumer, as at the end of a pool."""

    class Terminating(RebalanceListener):
        def on_partitions_revoked(self, revoked: Any) -> None:
            os.kill(os.getpid(), signal.SIGTERM)
            threading.Event().wait(0.5)  # The process must outlast this.

    send()
    consumer = sync.Consumer(**CONSUMER).start()
    consumer.subscribe([INPUT], listener=Terminating())
    (records,) = consumer.getmany(60_000).values()
    consumer.acknowledge(records)


def script_holds_a_lock() -> None:
    """The signal comes while the client's thread needs a lock of the main thread, as in logging."""
    lock, is_needed = threading.Lock(), threading.Event()

    def serialize(value: bytes) -> bytes:
        is_needed.set()
        with lock:
            return value

    send()
    other = sync.Producer(**PRODUCER, value_serializer=serialize).start()
    with lock:
        threading.Thread(target=other.send, args=(INPUT, b"v"), daemon=True).start()
        is_needed.wait()
        signal.raise_signal(signal.SIGTERM)
    threading.Event().wait()


def script_leaves_a_future_locked() -> None:
    """An exception from a signal handler leaves it so, if it comes at the start of `done`."""
    send()
    with sync.Producer(**PRODUCER) as other:
        future = other.send(INPUT, b"v")
        future._condition.acquire()
    assert future.result().offset == COUNT


def script_sends_at_exit() -> None:
    class ToKafka(logging.Handler):
        def flush(self) -> None:
            shared_producer().flush()

    logging.root.addHandler(ToKafka())
    atexit.register(lambda: send(shared_producer()))
    shared_producer()


def thread_fails() -> None:
    consumer = sync.Consumer(**CONSUMER).start()
    threading.Thread(target=process, args=(fail, consumer)).start()


def thread_outlives_main() -> None:
    def work() -> None:
        threading.main_thread().join()
        with consumer:
            process_and_commit(consumer)

    consumer = sync.Consumer(**CONSUMER)
    threading.Thread(target=work).start()


def in_child(method: str, work: Callable[[], object]) -> None:
    child = multiprocessing.get_context(method).Process(target=work)
    child.start()
    child.join()
    sys.exit(child.exitcode)


def child_returns() -> None:
    in_child("fork", send)


def child_fails() -> None:
    in_child("fork", script_fails)


def child_leaves_a_thread() -> None:
    in_child("fork", thread_outlives_main)


def child_of_fork_server() -> None:
    in_child("forkserver", send)


def child_is_terminated() -> None:
    """The child has no client. The signal may come before its first instruction."""
    send()
    child = multiprocessing.get_context("fork").Process(target=compute)
    child.start()
    child.terminate()
    child.join()
    assert child.exitcode == -signal.SIGTERM


def pool_terminates() -> None:
    with multiprocessing.get_context("fork").Pool(1) as pool:
        pool.apply(process)


def fork_with_buffered_records() -> None:
    """The child must neither send the records of its parent, nor disturb their connection."""
    producer, unstarted = sync.Producer(**PRODUCER).start(), sync.Producer(**PRODUCER)
    futures = producer.send_many(OUTPUT, [b"v"] * (COUNT // 2))
    if child := os.fork():
        assert os.waitpid(child, 0)[1] == 0
        return
    for call in (send, lambda _: futures[0].result(), sync.Producer.start):
        with contextlib.suppress(ClientNotRunning):
            call(producer)
            sys.exit(1)
    producer.close()
    send(unstarted.start(), COUNT // 2)


def greenlets_run_asyncio() -> None:
    """Other greenlets do not see the loop of the client. The host name needs a resolver."""
    options = PRODUCER | {"bootstrap_servers": ADDRESS.replace("127.0.0.1", "localhost")}
    producer = sync.Producer(**options).start()
    threads = [threading.Thread(target=send, args=(producer, 1)) for _ in range(COUNT)]
    for thread in threads:
        thread.start()
    asyncio.run(asyncio.sleep(0))


async def send_async(producer: minikafka.Producer, count: int = COUNT) -> None:
    await producer.start()
    await producer.send_many(OUTPUT, [b"v"] * count)


def asyncio_runs_twice() -> None:
    producer = minikafka.Producer(**PRODUCER)
    for _ in range(2):
        asyncio.run(send_async(producer, COUNT // 2))


def asyncio_cancels_all_tasks() -> None:
    async def main() -> None:
        stop = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
        async with minikafka.Producer(**PRODUCER) as producer:
            await send_async(producer)
            print("ready", flush=True)
            await stop.wait()
            others = asyncio.all_tasks() - {asyncio.current_task()}
            for task in others:
                task.cancel()
            await asyncio.wait(others)

    asyncio.run(main())


async def process_and_wait() -> None:
    producer = minikafka.Producer(**PRODUCER)
    async for record in await minikafka.Consumer(
        INPUT, **CONSUMER, max_unacknowledged=COUNT
    ).start():
        await send_async(producer, 1)
        if record.offset == FAILS_AT:
            print("ready", flush=True)
            while True:
                await asyncio.sleep(0.1)


def asyncio_waits() -> None:
    asyncio.run(process_and_wait())


def asyncio_sleeps() -> None:
    async def main() -> None:
        await send_async(minikafka.Producer(**PRODUCER), COUNT // 2)
        send(shared_producer(), COUNT // 2)
        print("ready", flush=True)
        while True:
            await asyncio.sleep(0.1)

    asyncio.run(main())


def asyncio_sends_after_sigterm() -> None:
    """The refused record ends `main`, and asyncio cancels the task that delivers the others."""

    async def main() -> None:
        producer = minikafka.Producer(**PRODUCER)
        await send_async(producer)
        signal.raise_signal(signal.SIGTERM)
        for _ in range(3):  # The handler's task starts.
            await asyncio.sleep(0)
        await send_async(producer, 1)

    asyncio.run(main())


def asyncio_starts_after_sigterm() -> None:
    """A second producer starts while the first one still delivers."""

    async def main() -> None:
        has_sent = asyncio.Event()

        async def deliver_slowly() -> None:
            await has_sent.wait()
            process_end.sigterm.discard(has_sent)

        process_end.sigterm.add_in_loop(has_sent, deliver_slowly)
        signal.raise_signal(signal.SIGTERM)
        producer = await minikafka.Producer(**PRODUCER).start()
        try:
            await send_async(producer)
        except ClientNotRunning:  # The program learns it, and has another way.
            send()
        has_sent.set()
        await asyncio.Event().wait()

    asyncio.run(main())


def asyncio_blocks_its_loop() -> None:
    async def main() -> None:
        await minikafka.Producer(**PRODUCER).start()
        send(shared_producer())
        print("ready", flush=True)
        while True:
            threading.Event().wait(0.1)

    process_end.LOOP_WAIT_S = 0.1
    asyncio.run(main())


def asyncio_stops_its_loop() -> None:
    asyncio.new_event_loop().run_until_complete(send_async(minikafka.Producer(**PRODUCER)))
    print("ready", flush=True)
    while True:
        threading.Event().wait(0.1)


def asyncio_cancels_main() -> None:
    async def main() -> None:
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, asyncio.current_task().cancel)
        await process_and_wait()

    with contextlib.suppress(asyncio.CancelledError):
        asyncio.run(main())


def wsgi(_: Any, start_response: Any) -> list[bytes]:
    send(shared_producer())
    start_response("200 OK", [])
    return []


def asgi_with_lifespan() -> Any:
    producer = minikafka.Producer(**PRODUCER)
    return asgi(producer.start, lambda: send_async(producer), producer.close)


def asgi_with_blocking_producer() -> Any:
    async def nothing() -> None:
        pass

    producer = shared_producer()
    return asgi(nothing, lambda: asyncio.to_thread(send, producer), nothing)


def asgi(startup: Any, view: Any, shutdown: Any) -> Any:
    async def application(scope: Any, receive: Any, respond: Any) -> None:
        if scope["type"] == "lifespan":
            for step in (startup, shutdown):
                message = await receive()
                await step()
                await respond({"type": f"{message['type']}.complete"})
        else:
            await view()
            await respond({"type": "http.response.start", "status": 200})
            await respond({"type": "http.response.body"})

    return application


if __name__ == "__main__":
    globals()[sys.argv[1]]()
