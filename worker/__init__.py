"""The worker, which processes the records of any topic.

A worker fetches records and calls the user's function, the handler, for each. A record that has
failed for good is written to another topic, as a dead letter.

worker            Worker, the public class, which puts the parts together
partitions/       the source of records in a consumer group
shares/           the source of records in a share group
dead_letters/     writes, reads and resends dead letters

dispatcher        starts handlers, and decides about retries, pauses and dead letters
policy            the decisions that a task queue can change
in_flight         which record runs next
pauses            the backoff, and the probes of a paused worker
retries           the retry policy, and retries that wait in memory
stalls            the warning about a partition that only waits for retries

handler           the user's function, and the ways in which it fails
calls             one call of it, in a context of its own, up to the end of what it returns
runners           run it in the event loop, in threads or in processes
starts            lets a runner wait, immediately before a call, until the record may start
handler_process   the process of a runner
child_monitor     what that process reports between calls, or while one hangs
stacks            where a running handler is
lifespan_state    whether the resources of a handler are open

forwarder         moves the delayed records that are due to their topics
moves             keeps a moved record from starting before the forwarder has committed
deleting          deletes finished records, and no others at the same offsets
supervisor        keeps a worker running when delayed records or dead letters cannot be written

service           the defaults of a worker that runs as a service
statistics        a worker's counters and durations
quiet             when a loop may wait longer, because it has nothing to do
waits             the time limits of a worker that stops
exit_limit        limits the wait for threads when its process exits

Programs configure the loggers by name, so these are below `minikafka.client`, with the client's.

The interface for the task queue
--------------------------------

`tasks/` imports the names of this module, and none of the files above. It needs five things:

1. The contract of a handler. A queue is a handler that calls tasks. Their exceptions decide what
   follows a call, and their resources are open in each process that runs them.
2. The worker and its options. `QueueWorker` is a `Worker` with the defaults of a service.
3. The parts that a queue replaces, in `Worker._new_source`. Its `Policy` obeys operators, its
   retries wait in the cluster, and its subclass of `ShareSource` fetches from all partitions.
4. What those parts work with. The `Dispatcher` has each unfinished record as a `Work`, and the
   `Supervisor` repeats a write that has failed.
5. What workers store in the cluster: dead letters, which of them were resent, and which records
   are finished. The queue's commands read this without running a worker.

To let a queue change another decision, add a method to `Policy` rather than a name to this list.

Each name is loaded on first use, so a program that only enqueues jobs loads no dispatcher, source
or runner. Users' programs import the public names from `minikafka`, and not from here.
"""

# ruff: noqa: F401
# pyright: reportUnusedImport=false

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .calls import HandlerWithLifespan, LoadedByChild, finish, is_unfinished
    from .dead_letters.letter import DeadLetter, parse_letter
    from .dead_letters.resend_log import LOG_SUFFIX, ResendLog
    from .dead_letters.topic import DeadLetterTopic
    from .dead_letters.writing import LetterWriter
    from .deleting import see_topic
    from .dispatcher import Dispatcher, WorkSettings
    from .handler import (
        CannotStartHandler,
        Decision,
        Handler,
        NotCalled,
        Pause,
        Postpone,
        Reject,
        Retry,
        current_attempt,
        decision_of,
    )
    from .handler_process import PROCESS_NAME
    from .in_flight import Work
    from .lifespan_state import WATCH, LifespanState, LifespanWatch, next_wait_s
    from .partitions.finished import ReadRecords, decode_finished
    from .partitions.source import PartitionSource
    from .pauses import Backoff, HoldCause
    from .policy import Policy
    from .quiet import QUIET_TURN_MS
    from .retries import Tries
    from .runners import Concurrency, Inline, Processes, Tasks, Threads, has_pool, slots_of
    from .service import (
        HANDLERS,
        STOP_TIMEOUT_S,
        default_client_id,
        default_max_in_flight,
        service_consumer,
    )
    from .shares.in_flight import SharesInFlight, ShareWork
    from .shares.source import ShareSource
    from .stacks import Latest
    from .statistics import WorkStatistics
    from .supervisor import SideTask, Supervisor
    from .worker import Worker

_NAMES = {
    # 1. The contract of a handler
    "handler": """
        CannotStartHandler Decision Handler NotCalled Pause Postpone Reject Retry current_attempt
        decision_of
    """,
    "calls": "HandlerWithLifespan LoadedByChild finish is_unfinished",
    "handler_process": "PROCESS_NAME",
    "lifespan_state": "WATCH LifespanState LifespanWatch next_wait_s",
    "stacks": "Latest",
    # 2. The worker and its options
    "worker": "Worker",
    "runners": "Concurrency Inline Processes Tasks Threads has_pool slots_of",
    "service": "HANDLERS STOP_TIMEOUT_S default_client_id default_max_in_flight service_consumer",
    "quiet": "QUIET_TURN_MS",
    "statistics": "WorkStatistics",
    # 3. The parts that a queue replaces
    "policy": "Policy",
    "retries": "Tries",
    "pauses": "Backoff HoldCause",
    "partitions.source": "PartitionSource",
    "shares.source": "ShareSource",
    "shares.in_flight": "SharesInFlight ShareWork",
    # 4. What those parts work with
    "dispatcher": "Dispatcher WorkSettings",
    "in_flight": "Work",
    "supervisor": "SideTask Supervisor",
    "dead_letters.writing": "LetterWriter",
    "deleting": "see_topic",
    # 5. What workers store in the cluster
    "dead_letters.letter": "DeadLetter parse_letter",
    "dead_letters.topic": "DeadLetterTopic",
    "dead_letters.resend_log": "LOG_SUFFIX ResendLog",
    "partitions.finished": "ReadRecords decode_finished",
}
_MODULES = {name: module for module, names in _NAMES.items() for name in names.split()}

if not TYPE_CHECKING:  # Type checkers would accept any name.

    def __getattr__(name: str) -> Any:
        """Load a name of the interface on its first use (PEP 562)."""
        if name not in _MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        value = globals()[name] = getattr(import_module(f".{_MODULES[name]}", __name__), name)
        return value
