"""Event loops, the options of sockets, and the limit of open descriptors."""

import sys

if sys.platform == "win32":
    from .windows.sockets import (
        CAN_RESERVE_PORTS,
        SOCKETS_ARE_FILES,
        SUPPORTS_UVLOOP,
        Selector,
        SelectorLoop,
        closed_peers,
        descriptor_limits,
        in_connection_order,
        interface_addresses,
        new_loop,
        new_node_loop,
        raise_descriptor_limit,
        refuse_shared_port,
        reuse_address,
        send_file,
        send_vector,
    )
else:
    from .posix.sockets import (
        CAN_RESERVE_PORTS,
        SOCKETS_ARE_FILES,
        SUPPORTS_UVLOOP,
        Selector,
        SelectorLoop,
        closed_peers,
        descriptor_limits,
        in_connection_order,
        interface_addresses,
        new_loop,
        new_node_loop,
        raise_descriptor_limit,
        refuse_shared_port,
        reuse_address,
        send_file,
        send_vector,
    )

__all__ = [
    "CAN_RESERVE_PORTS",
    "SOCKETS_ARE_FILES",
    "SUPPORTS_UVLOOP",
    "Selector",
    "SelectorLoop",
    "closed_peers",
    "descriptor_limits",
    "in_connection_order",
    "interface_addresses",
    "new_loop",
    "new_node_loop",
    "raise_descriptor_limit",
    "refuse_shared_port",
    "reuse_address",
    "send_file",
    "send_vector",
]
