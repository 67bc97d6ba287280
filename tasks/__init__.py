"""Tasks and queues: functions that workers run later, with defaults that lose no job.

    from minikafka.tasks import Queue

    mail = Queue("mail")

    @mail.task
    def welcome(user_id: int) -> None: ...

    welcome.enqueue(7)          # `minikafka worker app:mail` runs it

It is built on `Producer` and `Worker`; docs/tasks.md is its guide.

queue             Queue, which applications declare
task              Task, which makes jobs
functions         inspects the function of a task
definitions       refuses a second function for a name
calling           calls that function, and recognizes a job for another version of it
job               one call of a task, and its envelope
limits            its attempts, backoff and time limit
argument_types    converts the arguments whose types JSON lacks, with typed_values/
hooks             what is called for a dead letter
job_record        a record with its parsed job
cluster           where a queue finds its brokers
sending           writes jobs
enqueue_batching  sends those of concurrent `aenqueue` calls together
timing            when a schedule ticks
schedule          which of its ticks are due
lifespan          opens and closes what tasks need
interrupted_jobs  which failures an early end of the lifespan excuses
blocked_loop      warns of an async task that blocks
known_queues      lists the queues of this process, for the test kit
kit_brokers       tells the brokers of the test kit from real ones
length            counts the jobs of a queue
channel           reads and writes the instructions of operators
progress          which jobs are finished, in a group of either kind
formats/          the names of a queue's topics, and the formats of their records
admin/            shows and changes queues, for commands and the web UI
worker/           runs jobs, and sends ticks
outbox/           sends the jobs that a database transaction has committed
sqlalchemy/       the outbox for SQLAlchemy
service/          runs workers as a service, for both commands

The names are loaded on first use, so a program that only enqueues does not load the worker.
Members of `Queue` that programs must not use have an underscore, also if the worker, the test kit
or the Django backend needs them.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ..worker import Pause, Postpone, Reject, Retry, current_attempt
    from .calling import UnknownTask
    from .job import InvalidJob, Job
    from .length import QueueLength
    from .limits import Limits
    from .outbox.session_outbox import SessionOutbox
    from .queue import Queue, current_job
    from .task import Task
    from .worker.queue_worker import QueueWorker

__all__ = [
    "InvalidJob",
    "Job",
    "Limits",
    "Pause",
    "Postpone",
    "Queue",
    "QueueLength",
    "QueueWorker",
    "Reject",
    "Retry",
    "SessionOutbox",
    "Task",
    "UnknownTask",
    "current_attempt",
    "current_job",
]

_MODULES = {
    "InvalidJob": ".job",
    "Job": ".job",
    "Limits": ".limits",
    "Pause": "..worker",
    "Postpone": "..worker",
    "Queue": ".queue",
    "QueueLength": ".length",
    "QueueWorker": ".worker.queue_worker",
    "Reject": "..worker",
    "Retry": "..worker",
    "SessionOutbox": ".outbox.session_outbox",
    "Task": ".task",
    "UnknownTask": ".calling",
    "current_attempt": "..worker",
    "current_job": ".queue",
}


if not TYPE_CHECKING:  # Type checkers would accept any name.

    def __getattr__(name: str) -> Any:
        """Load a public name on its first use (PEP 562)."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_MODULES[name], __name__), name)


def __dir__() -> list[str]:
    """Return the public names, for completion in interactive shells."""
    return sorted(__all__)
