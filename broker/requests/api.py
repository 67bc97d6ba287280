"""The columns of the table of APIs in `routes.py`."""

import sys
from typing import NamedTuple

from ...protocol.api import ApiKey
from .permissions import Permissions

SMALL_REQUEST_BYTES = 4 << 10
"""A larger request names many partitions: it takes long, and its memory counts while it waits."""


class Scheduling(NamedTuple):
    """When the requests of an API run; see `network/flow.py`."""

    at_once_bytes: int
    """A request up to this size runs in the event in which it arrives; others wait for a turn."""
    is_pipelined: bool
    """Whether the connection's next request runs before this one has its response."""
    memory_factor: int = 4
    """Estimated bytes of memory that a decoded request takes for each of its encoded bytes."""


IN_TURN = Scheduling(0, is_pipelined=False)
"""For most APIs. A request may be expensive, so only one runs in an iteration of the event loop."""
AT_ONCE = Scheduling(SMALL_REQUEST_BYTES, is_pipelined=False)
"""For requests that delay each record, or each commit of offsets or of a transaction."""
PIPELINED = Scheduling(SMALL_REQUEST_BYTES, is_pipelined=True)
"""As AT_ONCE, for APIs that append to the log, which keeps the order of requests. One flush and one
round of replication then serve many requests."""
RECORDS = Scheduling(sys.maxsize, is_pipelined=True, memory_factor=1)
"""As PIPELINED, for requests of any size: most of their bytes are records, which stay encoded."""

LOCAL, FORWARDED = False, True
UNCONFIRMED, CONFIRMED = False, True


class Api(NamedTuple):
    """All that the broker knows about an API, besides its messages and its handler."""

    handler: str
    """The module in `handlers/` with the function `handle`. It has the name of the API, as does
    the module in `protocol/api/`."""
    versions: tuple[int, int]
    """The first and the last supported version."""
    scheduling: Scheduling
    is_forwarded: bool
    """FORWARDED if only the active controller can handle the API, see `forwarding.py`."""
    is_confirmed: bool
    """CONFIRMED if a response from a former leader or coordinator could make a client skip or
    repeat records, leave its group or abort. The handler must then rule out a successor, see
    `replica/lease/confirmation.py`. A response that follows a replicated write needs no more."""
    chapter: int
    """The chapter of the tutorials that adds the API."""
    requires: Permissions
    """What a client must be allowed, or ANYONE; see `permissions.py`."""

    @property
    def key(self) -> ApiKey:
        """The key in the header of a request."""
        return ApiKey[self.handler.upper()]
