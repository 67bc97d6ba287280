"""The suites, in the order in which they run.

Neighbours with the same setup share their nodes, so a JVM only gets warmer. A suite that restarts
nodes leaves it cold, and therefore comes after those that need it warm. `repair` comes last,
because the disk may still be busy after it has deleted 20 GB.
"""

from typing import Final

from . import (
    aged,
    burst,
    clients,
    commands,
    everyday,
    features,
    following,
    groups,
    neighbours,
    one_node,
    outbox,
    partitions,
    queues,
    registry,
    repair,
    requests,
    start,
    three_nodes,
    throwaway,
    ui,
    waits,
    worker,
)

SUITES: Final = (
    one_node.THROUGHPUT,
    one_node.LATENCY,
    partitions.SUITE,
    neighbours.SUITE,
    one_node.TRANSACTIONS,
    requests.REQUESTS,
    waits.WAITS,
    start.START,
    one_node.TLS,
    requests.ACLS,
    groups.SUITE,
    three_nodes.CLUSTER,
    three_nodes.FAILOVER,
    throwaway.SUITE,
    ui.SUITE,
    everyday.SUITE,
    clients.SUITE,
    commands.SUITE,
    features.SUITE,
    worker.SUITE,
    queues.SUITE,
    queues.QUIET,
    outbox.SUITE,
    burst.ONE_NODE,
    burst.THREE_NODES,
    following.SUITE,
    registry.SUITE,
    aged.SUITE,
    repair.SUITE,
)
