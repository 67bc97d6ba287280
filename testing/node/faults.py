"""The requests of the test port for faults.

    POST    /faults       start one: {"fault": "disk_full"}, and return it with its id
    GET     /faults       return all that have not been ended, and how often each has fired
    GET     /faults/ID    return one
    DELETE  /faults/ID    end one, and return it
    DELETE  /faults       end all, and return them

`FAULTS` has the class of each fault; the fields of the class are its options.
"""

from dataclasses import MISSING, fields
from typing import Any, Final

from ..json_server import BadInput, NotFound
from .disk_faults import DiskFullFault, SlowFsyncFault
from .fault import Fault, check_known
from .group_faults import LoseCoordinatorFault, RebalanceFault
from .network_faults import NetworkFault
from .port import NodeWithPort
from .redelivery import RedeliverFault
from .request_faults import DelayFault, DisconnectFault, ErrorFault

FAULTS: Final[dict[str, type[Fault]]] = {
    each.name: each
    for each in (
        ErrorFault,
        DelayFault,
        DisconnectFault,
        DiskFullFault,
        SlowFsyncFault,
        LoseCoordinatorFault,
        RebalanceFault,
        RedeliverFault,
        NetworkFault,
    )
}


def list_all(node: NodeWithPort, body: dict[str, Any]) -> list[dict[str, Any]]:
    """Return all faults that have not been ended."""
    return [{"id": number, **fault.describe()} for number, fault in node.faults.items()]


def start(node: NodeWithPort, body: dict[str, Any]) -> dict[str, Any]:
    """Start a fault, and return it with its id."""
    fault = parse(body)
    if fault.is_exclusive and any(each.name == fault.name for each in node.faults.values()):
        raise BadInput(f"the fault {fault.name} is already active; end it first")
    fault.start(node)
    number = next(node.fault_ids)
    node.faults[number] = fault
    return {"id": number, **fault.describe()}


def show(node: NodeWithPort, body: dict[str, Any], identifier: str) -> dict[str, Any]:
    """Return one fault."""
    number = _find(node, identifier)
    return {"id": number, **node.faults[number].describe()}


def end(node: NodeWithPort, body: dict[str, Any], identifier: str) -> dict[str, Any]:
    """End a fault, and return it for the last time."""
    number = _find(node, identifier)
    fault = node.faults.pop(number)
    fault.end(node)
    return {"id": number, **fault.describe()}


def end_all(node: NodeWithPort, body: dict[str, Any]) -> list[dict[str, Any]]:
    """End all faults, and return them for the last time."""
    return [end(node, body, str(number)) for number in list(node.faults)]


def parse(body: dict[str, Any]) -> Fault:
    """Return the fault that a request describes; raises BadInput."""
    options = dict(body)
    name = options.pop("fault", None)
    check_known("fault", name, FAULTS)
    cls = FAULTS[name]
    known = {each.name: each for each in fields(cls) if each.init}
    for option in options:
        check_known(f"option of the fault {name}", option, known)
    for option, declared in known.items():
        is_required = declared.default is MISSING and declared.default_factory is MISSING
        if is_required and option not in options:
            raise BadInput(f"the fault {name} needs the option {option!r}")
    return cls(**options)


def _find(node: NodeWithPort, identifier: str) -> int:
    """Return the id as a number; raises NotFound."""
    if not identifier.isdecimal() or int(identifier) not in node.faults:
        known = ", ".join(map(str, node.faults)) or "none"
        raise NotFound(f"there is no fault {identifier}; ids of the current faults: {known}")
    return int(identifier)
