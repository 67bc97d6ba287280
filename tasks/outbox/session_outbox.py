"""What a queue needs of its outbox, so that it need not import SQLAlchemy."""

from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from ..cluster import QueueCluster
from ..job import Job

if TYPE_CHECKING:
    from .relay import Relay, Senders
    from .service import OutboxService


class Destination(NamedTuple):
    """The argument `bootstrap_servers` of a queue, and the function that finds its cluster."""

    servers: str | list[str] | None
    cluster: Callable[[], QueueCluster]


class SessionOutbox(Protocol):
    """The interface of a queue's `outbox`: a table that stores jobs in a database transaction."""

    _service: "OutboxService[Any]"

    def _attach(
        self, queue: str, senders: "Senders", destination: Destination | None = None
    ) -> "Relay":
        """Register a queue, and return the relay, which sends its jobs to the cluster."""
        ...

    def add(self, session: Any, jobs: Iterable[Job]) -> None:
        """Insert jobs in the transaction of a session."""
        ...

    async def aadd(self, session: Any, jobs: Iterable[Job]) -> None:
        """Insert jobs in the transaction of an async session."""
        ...
