"""The one way for tests to reach the parts of a node, for details that no API reports."""

from operator import attrgetter

from minikafka.broker.node.cluster_member import ClusterMember
from minikafka.broker.node.node import Node


def _part(name: str) -> property:
    return property(attrgetter(f"_node.parts.{name}"))


class Parts:
    """The parts of a node. A start that has repaired the metadata log replaces them."""

    def __init__(self, node: Node) -> None:
        self._node = node

    checkpointer = _part("checkpointer")
    clock = _part("clock")
    connector = _part("connector")
    control = _part("control")
    control_connector = _part("control_connector")
    control_context = _part("control_context")
    control_security = _part("control_security")
    controller = _part("controller")
    coordinators = _part("coordinators")
    files = _part("files")
    housekeeping = _part("housekeeping")
    live = _part("live")
    replica_host = _part("replica_host")
    replicas = _part("replicas")
    server = _part("server")
    store = _part("store")

    @property
    def member(self) -> ClusterMember | None:
        """None until the node has begun to join its cluster."""
        return self._node.parts.member if hasattr(self._node, "parts") else None

    @property
    def has_parts(self) -> bool:
        """Whether the start has got far enough to create all parts."""
        return hasattr(self._node, "parts") and self._node.parts.is_complete


def parts_of(node: Node) -> Parts:
    """Return the parts of a node that has been started in this process."""
    return Parts(node)
