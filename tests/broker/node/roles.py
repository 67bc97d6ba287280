"""Steps of tests that tell the controller of three simulated nodes from the other two."""

from minikafka.client.admin import NewTopic

from ...sim.machine import Machine
from ...sim.three_nodes import ThreeNodes
from ...support.parts import parts_of


def controller_of(machine: Machine):
    return parts_of(machine.node).controller


def by_role(nodes: ThreeNodes) -> list[Machine]:
    """Return the machine of the active controller, and then the other two."""
    return sorted(nodes.machines, key=lambda each: not controller_of(each).is_active)


async def create(nodes: ThreeNodes, name: str, *replicas: Machine) -> None:
    ids = [each.config.node_id for each in replicas]
    await nodes.admin.create_topics([NewTopic(name, replica_assignments={0: ids})])
