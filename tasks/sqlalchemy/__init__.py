"""An outbox for SQLAlchemy 2: a job runs if and only if the transaction that enqueues it commits.

    outbox = Outbox(engine, Base.metadata)
    mail = Queue("mail", outbox=outbox)

    confirm.using(session=session).enqueue(order.id)
    outbox.publish(session, "orders", value, key=customer)

docs/fastapi.md is its guide. It needs the extra `sqlalchemy`.

outbox       the table, and how jobs and events get into it
sessions     finds the caller's connection, and refuses one whose rows no relay would see
database     runs the relay's transactions, in a second pool
sqlite       guards against the traps of SQLite
uncommitted  finds the rows that a test's outer transaction keeps from the test kit
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .outbox import Outbox

__all__ = ["Outbox"]


def __getattr__(name: str) -> Any:
    """Load the public name on its first use (PEP 562)."""
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(".outbox", __name__), name)
