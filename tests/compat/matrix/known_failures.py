"""Which cells may fail, and why.

No call may have a wrong result, hang or crash. It may end with an error, unless only a follower has
failed. The exceptions are the faults of clients that are listed here.
"""

import re
from collections.abc import Sequence
from typing import NamedTuple

from .cells import Cell, Outcome, Result, Victim


class KnownFailure(NamedTuple):
    """A fault of a client, and the cells in which it can show."""

    cells: str
    """A regular expression for "FAULT VICTIM CLIENT CALL"."""
    outcome: Outcome
    detail: str
    """A regular expression that occurs in the detail of the result."""
    reason: str
    after_s: float = 0.0
    """If the cause is a time limit of the client, an earlier failure is another fault."""

    def concerns(self, cell: Cell, outcome: Outcome) -> bool:
        return outcome == self.outcome and re.fullmatch(self.cells, str(cell)) is not None


IN_CLIENTS = (
    KnownFailure(
        r"(kill|stop) follower aiokafka admin_\w+",
        Outcome.ERROR,
        "NodeNotReadyError|KafkaConnectionError",
        "aiokafka's admin client asks a random node for the coordinator, also a dead one, and does "
        "not try another (aiokafka 0.15, admin/client.py, `_send_request`)",
    ),
    KnownFailure(
        "pause follower aiokafka commit",
        Outcome.ERROR,
        "CommitFailedError",
        "After a commit has timed out at the broker, aiokafka asks a random node for the "
        "coordinator. If that is the paused one, it sends no heartbeats meanwhile, and its session "
        "of 10 s expires (aiokafka 0.15, client.py, `coordinator_lookup`)",
        after_s=10.0,
    ),
    KnownFailure(
        r"\w+ follower confluent kip848_commit",
        Outcome.ERROR,
        "_TIMED_OUT",
        "With KIP-848, librdkafka gives a heartbeat only one interval, 5 s, even behind a request "
        "that waits for a follower. It then closes the connection, which fails that request "
        "(librdkafka 2.15, rdkafka_request.c, `rd_kafka_ConsumerGroupHeartbeatRequest`, and "
        "rdkafka_broker.c, `rd_kafka_broker_timeout_scan`)",
        after_s=5.0,
    ),
    KnownFailure(
        r"\w+ follower minikafka share_accept",
        Outcome.ERROR,
        "NETWORK_EXCEPTION",
        "Our share consumer cannot tell a leader that waits for 9 s, as on an overloaded machine, "
        "from a connection that has died in silence, and reports the acknowledgement as "
        "unconfirmed (client/network/silent_connections.py, `COSTLY_SILENT_S`)",
        after_s=9.0,
    ),
    KnownFailure(
        r"(kill|stop) leader confluent (end_offset|offset_for_time)",
        Outcome.HANG,
        "",
        "librdkafka looks up the leader once, and then repeats ListOffsets at that broker until "
        "the timeout, of which there is none by default (librdkafka 2.15, rdkafka.c, "
        "`rd_kafka_query_wmark_offsets_resp_cb` and `rd_kafka_get_offsets_for_times_resp_cb`)",
    ),
    KnownFailure(
        r"(kill|stop) coordinator confluent admin_\w+",
        Outcome.HANG,
        "list_offsets",
        "librdkafka's admin client looks for a new coordinator only when a connection changes its "
        "state. If the metadata drops the dead one first, that never happens again (librdkafka, "
        "rdkafka_coord.c, `rd_kafka_coord_req_fsm`)",
    ),
    KnownFailure(
        r"(kill|stop) coordinator kafka-python \w+_transaction",
        Outcome.HANG,
        "_transaction",
        "kafka-python drops a transactional request if the connection to the coordinator is "
        "refused: its `except` clause leaves `target_node` set, so the request is not queued again "
        "(kafka-python 3.0, producer/sender.py, `_maybe_send_pending_request`)",
    ),
)

ONLY_ON_KAFKA = (
    KnownFailure(
        r"\w+ \w+ aiokafka (resume_\w+|committed|commit|seek_beyond_end|admin_\w+)",
        Outcome.WRONG,
        r"^(0|None|\[\]), not",
        "aiokafka ignores the group's error in OffsetFetch, and takes a response without "
        "partitions to mean that nothing is committed (aiokafka 0.15, "
        "consumer/group_coordinator.py, `_do_fetch_commit_offsets`)",
    ),
    KnownFailure(
        r"\w+ \w+ confluent admin_\w+",
        Outcome.CRASH,
        "",
        "librdkafka's admin client follows a null pointer after NOT_COORDINATOR "
        "(https://github.com/confluentinc/librdkafka/issues/5040)",
    ),
    KnownFailure(".*", Outcome.ERROR, "", "Errors: Kafka may cause them also for a follower"),
    KnownFailure(".*", Outcome.HANG, "", "Hangs: Kafka does not promise a time for its failover"),
)
"""The faults of clients that minikafka's responses avoid, and the promises that only we make."""


def reason_for(cell: Cell, result: Result, known: Sequence[KnownFailure]) -> str | None:
    """Return why a result is acceptable, which is "" if it needs no reason; None if it is not."""
    for each in known:
        is_alike = re.search(each.detail, result.detail) and result.after_s >= each.after_s
        if is_alike and each.concerns(cell, result.outcome):
            return each.reason
    may_fail = cell.victim != Victim.FOLLOWER
    if result.outcome == Outcome.RIGHT or (result.outcome == Outcome.ERROR and may_fail):
        return ""
    return None


def may_hang(cell: Cell) -> bool:
    """Return whether the client of a cell is known to hang."""
    return any(each.concerns(cell, Outcome.HANG) for each in IN_CLIENTS)
