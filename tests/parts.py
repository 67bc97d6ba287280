"""The one way for tests to reach the parts of a node, for details that no API reports."""

from operator import attrgetter

from minikafka.broker.node.node import Node


def _part(name: str) -> property:
    return property(attrgetter(f"_node.{name}"))


class Parts:
    """The present parts of a node. It has new ones after it has repaired its metadata."""

    def __init__(self, node: Node) -> None:
        self._node = node

    checkpointer = _part("_checkpointer")
    clock = _part("_clock")
    connector = _part("_connector")
    control = _part("_control")
    control_connector = _part("_control_connector")
    control_context = _part("_control_context")
    control_security = _part("_control_security")
    controller = _part("_controller")
    coordinators = _part("_coordinators")
    files = _part("_files")
    has_parts = _part("_has_parts")
    housekeeping = _part("_housekeeping")
    live = _part("_live")
    member = _part("_member")
    replica_host = _part("_replica_host")
    replicas = _part("_replicas")
    server = _part("_server")
    store = _part("_store")


def parts_of(node: Node) -> Parts:
    """Return the parts of a node that has been started in this process."""
    return Parts(node)
