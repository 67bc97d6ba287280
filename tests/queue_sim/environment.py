"""Makes a run of the unchanged clients repeatable.

A queue has no arguments for a clock or for random numbers, and should not need any. So the
simulation replaces their sources in this process while it runs.
"""

import gc
import random
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from inspect import unwrap
from unittest.mock import patch

from minikafka.client.consumer import Consumer
from minikafka.client.producer import Producer
from minikafka.client.work.queue import Work
from minikafka.client.work.real_time import monotonic_s

from ..sim.loop import SimulatedLoop
from ..sim.machine import EPOCH_MS


@contextmanager
def simulated_environment(loop: SimulatedLoop, seed: int) -> Iterator[None]:
    """Within a `with` block, clocks follow `loop`, and all that is random follows `seed`."""
    source, set_seed = random.Random(f"environment {seed}"), random.Random.seed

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
        *(patch.object(*each, loop.time) for each in _globals(lambda it: it is monotonic_s)),
        patch("os.urandom", source.randbytes),
        patch("random._urandom", source.randbytes),
        patch.object(random.Random, "seed", seeded),
        # These two are part of a worker's client id.
        patch("platform.node", lambda: "host"),
        patch("minikafka.client.work.service.os", getpid=lambda: 2),
        # The order of a set would otherwise depend on addresses in memory.
        patch.object(Work, "__hash__", lambda work: hash(work.record[1:3])),
    ]
    generators = [getattr(*each) for each in _globals(lambda it: type(it) is random.Random)]
    with ExitStack() as stack:
        for generator in (random, *generators):
            stack.callback(generator.setstate, generator.getstate())
            generator.seed(seed)
        for change in changes:
            stack.enter_context(change)
        gc.disable()  # It would close unreferenced coroutines at any time.
        stack.callback(gc.enable)
        yield


def _globals(is_wanted: Callable[[object], bool]) -> list[tuple[object, str]]:
    """Return the module and the name of each wanted global variable of the clients."""
    return [
        (module, name)
        for module_name, module in sys.modules.items()
        if module_name.startswith(("minikafka.client", "minikafka.tasks"))
        for name, value in vars(module).items()
        if is_wanted(value)
    ]
