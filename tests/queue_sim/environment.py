"""Makes a run of the unchanged clients repeatable.

A queue has no arguments for a clock or for random numbers, and should not need any. So the
simulation replaces their sources in this process while it runs.
"""

import gc
import random
from collections import defaultdict
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from inspect import unwrap
from unittest.mock import patch

from minikafka.client.consumer import Consumer
from minikafka.client.network import retry_log
from minikafka.client.producer import Producer
from minikafka.hosting.real_time import monotonic_s
from minikafka.tasks.worker.quarantine import Quarantine
from minikafka.worker.in_flight import Work

from ..sim.loop import SimulatedLoop
from ..sim.machine import EPOCH_MS
from ..sim.process import PROCESS


@contextmanager
def simulated_environment(loop: SimulatedLoop, seed: int) -> Iterator[None]:
    """Within a `with` block, clocks follow `loop`, and all that is random follows `seed`."""
    source, set_seed = random.Random(f"environment {seed}"), random.Random.seed
    quarantines, retry_logs = defaultdict(Quarantine), defaultdict(retry_log._Process)

    def wall_clock() -> float:
        return EPOCH_MS / 1000 + loop.now_s

    def seeded(self: random.Random, given: int | str | None = None) -> None:
        set_seed(self, source.getrandbits(64) if given is None else given)

    changes = [
        patch("time.time", wall_clock),
        *(
            patch.dict(unwrap(client.__init__).__kwdefaults__, wall_clock=wall_clock)
            for client in (Producer, Consumer)
        ),
        patch("minikafka.tasks.job._ids_of", lambda process_id: source),
        # All simulated processes have the same event loop.
        patch(
            "minikafka.tasks.worker.queue_worker.current_quarantine",
            lambda: quarantines[PROCESS.get()],
        ),
        patch.object(retry_log, "_process", lambda: retry_logs[PROCESS.get()]),
        patch("minikafka.tasks.lifespan._open", {}),  # Killed workers leave theirs open.
        patch("os.urandom", source.randbytes),
        patch("random._urandom", source.randbytes),
        patch.object(random.Random, "seed", seeded),
        # These two are part of a worker's client id.
        patch("platform.node", lambda: "host"),
        patch("minikafka.worker.service.os", getpid=lambda: 2),
        # The order of a set would otherwise depend on addresses in memory.
        patch.object(Work, "__hash__", lambda work: hash(work.record[1:3])),
    ]
    with ExitStack() as stack:
        stack.callback(random.setstate, random.getstate())
        random.seed(seed)
        # Many modules import this `partial` object, so it is changed in place.
        stack.callback(monotonic_s.__setstate__, monotonic_s.__reduce__()[2])
        monotonic_s.__setstate__((loop.time, (), None, None))
        for change in changes:
            stack.enter_context(change)
        gc.disable()  # It would close unreferenced coroutines at any time.
        stack.callback(gc.enable)
        yield
