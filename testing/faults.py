"""Faults on request: errors, delays, lost connections, duplicates, a bad disk, a cut network.

    with broker.faults.error("Produce", "NOT_ENOUGH_REPLICAS", count=3, topic="invoices") as fault:
        program_under_test()
    assert fault.fired == 3

The brokers of a cluster share `cluster.faults`: a fault then begins in all of them, or only in
`node`. What a fault does is defined in testing/node/; this module sends it to the test ports.
"""

# pyright: reportPrivateUsage=false

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Any, Final, Literal, Self, cast

from ..client.public_path import repr_in
from ..hosting.real_time import block_for, monotonic_s
from .controlled_node import ControlledNode
from .notices import warn

type State = tuple[ControlledNode, str, dict[str, Any]]
"""A broker, the URL of its test port, and the latest description of a fault."""
INTERNAL_OPTIONS: Final = ("ports", "peers")
"""The options by which a node finds the others; this module sets them."""
POLL_S: Final = 0.02


class Fault:
    """A fault that has begun. It ends with the `with` statement, or with `end`."""

    __repr__ = repr_in("minikafka.testing")

    def __init__(self, states: list[State]) -> None:
        self._states = states
        self._has_ended = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.end()

    @property
    def fired(self) -> int:
        """How often the fault had an effect, on all brokers together."""
        return self.describe()["fired"]

    @property
    def fired_at_ms(self) -> list[int]:
        """When it had an effect: the latest times, in milliseconds since 1970."""
        return self.describe()["fired_at_ms"]

    def end(self) -> None:
        """Let everything work again. Warns if the fault has hit only the fixture's own requests."""
        if self._has_ended:
            return
        self._request("DELETE")
        self._has_ended = True
        state = self.describe() if self._states else {}
        if state.get("fired") and state["fired"] == state["fired_by_fixture"]:
            warn(
                f"the fault of {state['api']} has hit only the fixture's own requests, and not "
                "your program: use the fixture outside the fault's `with` block, or select the "
                "topic of your program, as in topic='invoices'"
            )

    def describe(self) -> dict[str, Any]:
        """Return the options of the fault, and when it fired, as if all brokers were one."""
        if not self._has_ended:
            self._request("GET")
        states = [state for _, _, state in self._states]
        return {
            **{name: value for name, value in states[0].items() if name not in INTERNAL_OPTIONS},
            "fired": sum(state["fired"] for state in states),
            "fired_by_fixture": sum(state["fired_by_fixture"] for state in states),
            "fired_at_ms": sorted(time for state in states for time in state["fired_at_ms"]),
        }

    def _request(self, method: str) -> None:
        """Update the descriptions, unless a broker has stopped since then."""
        for position, (broker, url, state) in enumerate(self._states):
            if broker.is_ready and broker.test_url == url:
                state = broker._test_port.request(method, f"/faults/{state['id']}")
                self._states[position] = broker, url, state


class Stage(StrEnum):
    """How far the fault `redeliver` has come with a group, from the first to the last."""

    NO_SUBSCRIPTION = "no_subscription"
    NO_PROGRESS = "no_progress"
    IN_TRANSACTIONS = "in_transactions"
    DROPPED = "dropped"
    KEPT_POSITION = "kept_position"
    REWOUND = "rewound"
    REPEATED = "repeated"

    @classmethod
    def latest(cls, *stages: str) -> Stage:
        """Return the latest of these stages."""
        return [each for each in cls if each in stages][-1]


OUTCOMES: Final = {
    Stage.NO_SUBSCRIPTION: "received no duplicates: its consumer has no subscription, so no "
    "rebalance makes it go back; use subscribe() instead of assign()",
    Stage.NO_PROGRESS: "received no duplicates: it has committed or accepted no records",
    Stage.IN_TRANSACTIONS: "received no duplicates: it commits in transactions",
    Stage.DROPPED: "received no duplicates: it has not read again since its commit was dropped; "
    "keep the consumer running until its offsets are committed, or start it again",
    Stage.KEPT_POSITION: "received no duplicates: its consumers do not continue at the committed "
    "offsets after a rebalance",
    Stage.REWOUND: "received records a second time, but has not committed all of them",
    Stage.REPEATED: "received records a second time, and committed them",
}


class Redelivery(Fault):
    """The fault `redeliver`. It has fired when a group has committed its duplicates."""

    @property
    def groups(self) -> dict[str, Stage]:
        """The stage of each consumer group that has committed, and of each share group."""
        return self.describe()["groups"]

    @property
    def has_duplicates(self) -> bool:
        """Whether a group has received records a second time, even if it has not committed them."""
        return not {Stage.REWOUND, Stage.REPEATED}.isdisjoint(self.groups.values())

    def wait(self, timeout_s: float = 30.0) -> None:
        """Return when a group has received records a second time, and has committed them.

        Raises TimeoutError, which says how far each group has come.
        """
        deadline_s = monotonic_s() + timeout_s
        while not self.fired:
            if self._has_ended or monotonic_s() >= deadline_s:
                raise TimeoutError("; ".join(self.explain()))
            block_for(POLL_S)

    def explain(self) -> list[str]:
        """Return a sentence about each group."""
        state = self.describe()
        lines = [f"group {name!r} {OUTCOMES[stage]}" for name, stage in state["groups"].items()]
        group = state["group"]
        subject = "no consumer group has" if group is None else f"group {group!r} has not"
        return lines or [f"{subject} committed offsets on this broker"]

    def describe(self) -> dict[str, Any]:
        """Return the fault as `Fault.describe` does, with `groups`."""
        description = super().describe()
        groups: dict[str, Stage] = {}
        for _, _, state in self._states:
            for name, stage in state["groups"].items():
                groups[name] = Stage.latest(stage, groups.get(name, Stage(stage)))
        return {**description, "groups": dict(sorted(groups.items()))}


class Faults:
    """Starts faults in these brokers, by node id.

    Each method returns the `Fault`. With `count`, only the next requests of each broker are
    concerned; without it, the fault lasts until it ends. With `topic`, only requests that name this
    topic are concerned. The name of an API or error is Kafka's. A wrong argument raises ValueError.
    """

    __repr__ = repr_in("minikafka.testing")

    def __init__(self, brokers: Mapping[int, ControlledNode]) -> None:
        self._brokers = brokers

    def error(
        self,
        api: str,
        error: str,
        *,
        count: int | None = None,
        node: int | None = None,
        topic: str | None = None,
    ) -> Fault:
        """Answer requests with an error, such as "NOT_ENOUGH_REPLICAS"; they have no effect."""
        return self.start("error", node, api=api, error=error, count=count, topic=topic)

    def delay(
        self,
        api: str,
        delay_ms: int,
        *,
        count: int | None = None,
        node: int | None = None,
        topic: str | None = None,
    ) -> Fault:
        """Handle requests later, and so all following requests of their connections."""
        return self.start("delay", node, api=api, delay_ms=delay_ms, count=count, topic=topic)

    def disconnect(
        self,
        api: str,
        *,
        when: Literal["before", "after"] = "before",
        count: int | None = None,
        node: int | None = None,
        topic: str | None = None,
    ) -> Fault:
        """Close the connection before a request has an effect, or after it, without a response."""
        return self.start("disconnect", node, api=api, when=when, count=count, topic=topic)

    def disk_full(self, *, node: int | None = None) -> Fault:
        """Let all writes to the disk fail."""
        return self.start("disk_full", node)

    def slow_fsync(self, delay_ms: int, *, node: int | None = None) -> Fault:
        """Let each flush of records take longer; acknowledgements for all replicas wait for it."""
        return self.start("slow_fsync", node, delay_ms=delay_ms)

    def lose_coordinator(self) -> Fault:
        """Leave all groups without a coordinator until the fault ends."""
        return self.start("lose_coordinator")

    def rebalance(self, group: str | None = None) -> Fault:
        """Let a group rebalance now; without a name, all groups that have members."""
        return self.start("rebalance", group=group)

    def redeliver(self, group: str | None = None) -> Redelivery:
        """Let a group receive records a second time; without a name, every group.

        The broker drops the group's first commit that covers records, and the group rebalances. For
        a share group, it releases the first records that a member accepts. Call this before the
        consumers start.
        """
        return cast(Redelivery, self.start("redeliver", group=group))

    def partition_network(self, *sides: Iterable[int]) -> Fault:
        """Separate nodes, such as [1] from [2, 3]. Clients still reach all of them."""
        return self.start("partition_network", sides=[list(side) for side in sides])

    def start(self, name: str, node: int | None = None, /, **options: Any) -> Fault:
        """Start a fault by its name, with the options that testing/node/ defines for it."""
        self._check_nodes([] if node is None else [node])
        is_cut = name == "partition_network"
        sides = self._complete(options.pop("sides", None)) if is_cut else []
        states: list[State] = []
        is_redelivery = name == "redeliver"
        if is_redelivery and node is not None:
            raise ValueError("the fault redeliver needs all nodes: omit the option node")
        fault = Redelivery(states) if is_redelivery else Fault(states)
        try:
            for broker in self._running(node):
                body = {"fault": name, **options}
                if is_cut:
                    body["ports"] = self._ports_beyond(broker.node_id, sides)
                if is_redelivery:
                    others = [each for each in self._running(None) if each is not broker]
                    body["peers"] = {each.node_id: each.test_url for each in others}
                state = broker._test_port.request("POST", "/faults", body)
                states.append((broker, broker.test_url, state))
        except ValueError:
            fault.end()
            raise
        if name == "rebalance":
            fault.end()
            if not fault.fired:
                group = options.get("group")
                which = "no consumer group has" if group is None else f"group {group!r} has no"
                raise ValueError(f"{which} members")
        return fault

    def _running(self, node: int | None) -> list[ControlledNode]:
        """Return this broker or all running ones; raises ValueError if there is none."""
        brokers = self._brokers.values() if node is None else [self._brokers[node]]
        running = [broker for broker in brokers if broker.is_running]
        if not running:
            raise ValueError(
                "no broker is running: start one first"
                if node is None
                else f"node {node} is not running: start it first"
            )
        return running

    def _complete(self, sides: Any) -> list[list[int]]:
        """Return the sides of a cut; one side alone is separated from all other nodes."""
        try:
            named: list[int] = [node_id for side in sides for node_id in side]
        except TypeError as error:
            raise ValueError("sides must be lists of node ids, such as [[1], [2, 3]]") from error
        self._check_nodes(named)
        others = [node_id for node_id in self._brokers if node_id not in named]
        return [*sides, others] if len(sides) == 1 else sides

    def _check_nodes(self, node_ids: list[Any]) -> None:
        """Raise ValueError for an unknown node."""
        for node_id in node_ids:
            if node_id not in list(self._brokers):  # It may be of any type, also unhashable.
                known = ", ".join(map(str, self._brokers))
                raise ValueError(f"unknown node: {node_id!r}; known: {known}")

    def _ports_beyond(self, node_id: int, sides: list[list[int]]) -> list[int]:
        """Return the ports of the nodes from which this one is separated."""
        if not any(node_id in side for side in sides):
            return []
        beyond = [self._brokers[each] for side in sides if node_id not in side for each in side]
        return [port for each in beyond for port in (each.port, each.controller_port)]
