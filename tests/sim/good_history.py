"""A history without violations, which tests then change."""

from .cluster_history import ClusterHistory, Commit, Poll, Replica, Send

A, B, C = b"a", b"b", b"c"


def good() -> ClusterHistory:
    """Return a valid history: two producers' records, read by a consumer and a group member."""
    records = [(0, A), (1, B), (2, C)]
    return ClusterHistory(
        sends=[
            Send("p1", 0, A, True, 1.0, 2.0, "ok", 0),
            Send("p1", 0, B, True, 1.5, 4.0, "ok", 1),
            Send("p2", 0, C, True, 5.0, 6.0, "ok", 2),
        ],
        polls=[
            Poll("r", False, 3.0, {0: records[:1]}),
            Poll("r", False, 7.0, {0: records[1:]}),
            Poll("m", True, 7.0, {0: records}),
        ],
        commits=[Commit("m", {0: 3}, 8.0, 9.0, "ok")],
        final={0: records},
        replicas=[Replica(1, 0, 3, records), Replica(2, 0, 2, records)],
        committed={0: 3},
    )
