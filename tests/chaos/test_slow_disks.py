"""Three real nodes whose flushes strace delays, with the clients of the search for slow clusters.

With `pytest --long -s`, the test prints the pauses that docs/network.md states.
"""

import asyncio
import time
from collections import defaultdict
from contextlib import AsyncExitStack, ExitStack, suppress

import pytest

from minikafka import AdminClient, KafkaError
from minikafka.testing import Cluster

from ..liveness_sim.operations import Clients
from .strace import Strace, needs_strace

ROUNDS = 3
LIMIT_S = 300


async def repeat_all(clients: Clients) -> str:
    """Run the operations side by side until each has succeeded often enough; return the pauses."""
    pauses_s = defaultdict(list)

    async def repeat(name, operation) -> None:
        began_s = time.monotonic()
        while len(pauses_s[name]) < ROUNDS:
            with suppress(KafkaError):
                await operation()
                pauses_s[name].append(time.monotonic() - began_s)
                began_s = time.monotonic()

    async with asyncio.timeout(LIMIT_S):
        await asyncio.gather(*(repeat(*each) for each in clients.of_old_clients.items()))
    return ", ".join(f"{name} {max(each):.1f} s" for name, each in pauses_s.items())


@pytest.mark.long
@pytest.mark.heavy
@needs_strace
@pytest.mark.parametrize("flush_ms", [400, 2000])
async def test_jobs_and_records_outlast_a_failover_on_slow_disks(tmp_path, flush_ms):
    async with AsyncExitStack() as stack:
        cluster = await stack.enter_async_context(Cluster(data_dir=tmp_path))
        clients = Clients(cluster.bootstrap_servers, asyncio.create_task, seed=0)
        stack.push_async_callback(clients.close)
        await clients.start()
        await repeat_all(clients)
        async with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
            controller = cluster.brokers[(await admin.describe_quorum()).leader_id]
        with ExitStack() as slow:
            for node in cluster.brokers.values():
                slow.callback(Strace(node, f"fsync,fdatasync:delay_enter={flush_ms}ms").detach)
            print(f"\nflushes of {flush_ms} ms: {await repeat_all(clients)}")
            # The operations are under way when the controller dies.
            asyncio.get_running_loop().call_later(flush_ms / 2000, controller.kill)
            print(f"around a failover: {await repeat_all(clients)}")
        assert list(await clients.lost_or_doubled()) == []
