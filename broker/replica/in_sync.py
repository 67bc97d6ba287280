"""In-sync replicas: the leader's view of its followers during one leader epoch. PURE.

    committed ISR    as decided by the controller
    proposed ISR     requested from the controller, and not known to be refused
    maximal ISR      both together: the next leader is one of these replicas (KIP-497)

    high watermark   the smallest end offset of the leader, the maximal ISR, and followers that are
                     about to join. It never moves back, and does not move while the committed ISR
                     is smaller than min.insync.replicas, so that replicas which have left the ISR
                     still have all acknowledged records (KIP-966)
    caught up        the follower has all records, or had them less than replica.lag.time.max.ms ago
    shrink           followers that are not caught up leave the ISR, and so do those whose log ends
                     below the high watermark
    expand           a follower joins when it has all records up to the high watermark and to the
                     start of the leader epoch, if the controller will accept it: unfenced, not
                     shutting down, and fetching under its present registration (KIP-841, KIP-903)

A follower's end offset is the offset that it fetches from. There is one proposal at a time. The
controller's responses:

    INELIGIBLE_REPLICA,             the proposal is withdrawn
      OPERATION_NOT_ATTEMPTED
    success                         it stays proposed until the metadata contains it
    another epoch, not the leader   newer metadata exists: it stays proposed until that arrives
    another error, or none          it is sent again, and stays proposed, as it may have been
                                    applied

In Kafka a successful response commits the new ISR at once. But an ISR is safe to use only together
with all earlier decisions: with a smaller ISR and an outdated min.insync.replicas, a leader could
acknowledge alone what the eligible leader replicas are assumed to have.

A repeated proposal keeps the broker epochs of the first attempt: a broker that has lost its disk
since then must not join on the strength of its old data.
"""

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

from ...protocol.errors import ErrorCode

if TYPE_CHECKING:
    from ..metadata.image import BrokerImage, PartitionImage

UNKNOWN = -1
"""Stands for the end offset of a follower that has not fetched in this leader epoch, and for an
unknown epoch."""
NEVER_MS = -(1 << 62)
MAX_LAG_MS = 10_000
"""The default of replica.lag.time.max.ms (Kafka: 30 s)."""

_REFUSED = frozenset((ErrorCode.INELIGIBLE_REPLICA, ErrorCode.OPERATION_NOT_ATTEMPTED))
_DECIDED = frozenset(
    (
        ErrorCode.NONE,
        ErrorCode.FENCED_LEADER_EPOCH,
        ErrorCode.INVALID_REQUEST,
        ErrorCode.INVALID_UPDATE_VERSION,
        ErrorCode.NEW_LEADER_ELECTED,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
    )
)


class IsrProposal(NamedTuple):
    """A new ISR that a leader requests from the controller, with its brokers' epochs."""

    leader_epoch: int
    partition_epoch: int
    members: tuple[tuple[int, int], ...]
    """(broker id, epoch of its registration) for each replica in the proposed ISR."""

    @property
    def isr(self) -> tuple[int, ...]:
        """The proposed in-sync replicas, as broker ids."""
        return tuple(broker_id for broker_id, _ in self.members)


class Follower:
    """The replication progress of one follower in this leader epoch."""

    __slots__ = (
        "_fetched_ms",
        "_leader_end_offset",
        "advanced_ms",
        "broker_epoch",
        "caught_up_ms",
        "join_offset",
        "log_end_offset",
        "purged_offset",
        "sent_offset",
    )

    def __init__(self, caught_up_ms: int) -> None:
        self.log_end_offset = UNKNOWN
        self.broker_epoch = UNKNOWN
        self.caught_up_ms = caught_up_ms
        """The last time (monotonic) at which the follower had all records."""
        self.join_offset = 0
        """The offset that it must reach before it joins the ISR again."""
        self.advanced_ms = NEVER_MS
        """The last time (monotonic) at which the follower's log end offset changed."""
        self.purged_offset: int | None = None
        """The offset below which compaction has removed tombstones or markers since this follower
        began to copy from an empty log. Earlier removals cannot harm it. None if the leader has not
        seen it with an empty log since it registered; then `Partition.purged_offset` applies."""
        self.sent_offset = UNKNOWN
        """The fetch offset of the last response with records for this follower. If it asks for that
        offset again, it may have rejected them as damaged."""
        self._fetched_ms = NEVER_MS
        self._leader_end_offset = 0

    def fetched(self, broker_epoch: int, offset: int, leader_end_offset: int, now_ms: int) -> None:
        """Record a fetch from `offset`, which confirms that the follower has all records below it.

        The follower is caught up now if `offset` is the leader's end. If it has only reached the
        end that the leader had at its previous fetch, it was caught up at the time of that fetch.
        """
        if offset >= leader_end_offset:
            self.caught_up_ms = now_ms
        elif offset >= self._leader_end_offset:
            # Under a steady load, the leader's end has moved again by the time of each fetch.
            # Without this case, a healthy follower would never count as caught up, and would leave
            # the ISR.
            self.caught_up_ms = max(self.caught_up_ms, self._fetched_ms)
        if offset != self.log_end_offset:
            self.advanced_ms = now_ms
        if broker_epoch != self.broker_epoch:
            self.purged_offset = None  # It may have started with an older disk.
        self.log_end_offset = offset
        self.broker_epoch = broker_epoch
        self._fetched_ms = now_ms
        self._leader_end_offset = leader_end_offset

    def stayed_at(self, offset: int, until_ms: int) -> None:
        """Count the follower as caught up until `until_ms`, if its log still ends at `offset`.

        A fetch session skips idle partitions, so their fetches are not recorded one by one. This
        makes up for them when the partition changes.
        """
        if offset == self.log_end_offset:
            self.caught_up_ms = max(self.caught_up_ms, until_ms)

    def keep_out_until(self, offset: int) -> None:
        """Let the follower join the ISR only at `offset`, and forget that it was caught up."""
        self.join_offset = offset
        self.caught_up_ms = NEVER_MS
        self._fetched_ms = NEVER_MS  # Otherwise its next fetch would restore that time.

    def is_caught_up(self, leader_end_offset: int, max_lag_ms: int, now_ms: int) -> bool:
        """Whether the follower has all records, or had them within the last `max_lag_ms`."""
        # Lag is measured in time, not in records. A limit on records would remove every follower at
        # each burst of writes (chapter 8).
        return self.log_end_offset == leader_end_offset or now_ms - self.caught_up_ms <= max_lag_ms


class InSync:
    """The followers and the in-sync replicas of one partition, during one leader epoch.

    `brokers` is the table in the metadata image, and so always up to date. `epoch_start` is the end
    of the leader's log when the leader epoch began.
    """

    def __init__(
        self,
        image: PartitionImage,
        brokers: Mapping[int, BrokerImage],
        epoch_start: int,
        max_lag_ms: int,
        now_ms: int,
    ) -> None:
        self.isr = image.isr
        """The in-sync replicas that the controller has committed."""
        self.partition_epoch = image.partition_epoch
        self.proposal: IsrProposal | None = None
        self.followers: dict[int, Follower] = {}
        self._brokers = brokers
        self._leader_id = image.leader
        self._leader_epoch = image.leader_epoch
        self._epoch_start = epoch_start
        self._max_lag_ms = max_lag_ms
        self._set_followers(image, now_ms)

    @property
    def maximal_isr(self) -> frozenset[int]:
        """All replicas that may be in sync according to the controller: committed or proposed."""
        return frozenset(self.isr + (self.proposal.isr if self.proposal is not None else ()))

    def effective_min_isr(self, min_insync_replicas: int) -> int:
        """Return the minimum ISR size for acks=all, limited to the number of replicas."""
        return min(min_insync_replicas, len(self.followers) + 1)

    def update(self, image: PartitionImage, leader_end_offset: int, now_ms: int) -> None:
        """Apply new partition metadata from the controller within this leader epoch."""
        self._set_followers(image, now_ms)
        if image.partition_epoch > self.partition_epoch:
            kept = self.isr if self.proposal is None else self.proposal.isr
            for replica_id in {*kept}.intersection(self.isr, self.followers) - {*image.isr}:
                # A running follower that the controller removes by itself could not write a batch.
                # It still looks caught up, so it would hold the high watermark and rejoin at once.
                if self._may_join(replica_id, follower := self.followers[replica_id]):
                    follower.keep_out_until(leader_end_offset)
            self.isr = image.isr
            self.partition_epoch = image.partition_epoch
            self.proposal = None

    def fetched(
        self, replica_id: int, broker_epoch: int, offset: int, leader_end_offset: int, now_ms: int
    ) -> ErrorCode:
        """Record a follower's fetch; return an error if its broker epoch is not the registered one.

        A follower that has just registered may know this before the leader does; it tries again.
        """
        follower, broker = self.followers.get(replica_id), self._brokers.get(replica_id)
        # A late fetch from an earlier run of the broker says nothing about its present disk, which
        # may be empty. It must not count as a copy of any record (KIP-903).
        if follower is None or broker is None or broker_epoch != broker.epoch:
            return ErrorCode.NOT_LEADER_OR_FOLLOWER
        follower.fetched(broker_epoch, offset, leader_end_offset, now_ms)
        return ErrorCode.NONE

    def next_high_watermark(
        self,
        high_watermark: int,
        flushed_offset: int,
        leader_end_offset: int,
        min_insync_replicas: int,
        now_ms: int,
    ) -> int:
        """Return the partition's new high watermark; `flushed_offset` is the leader's."""
        # A replica that leaves an ISR which is then too small stays eligible as leader. That is
        # only safe if it has all acknowledged records, so nothing more is acknowledged until the
        # ISR has grown again (KIP-966; chapter 10).
        if len(self.isr) < self.effective_min_isr(min_insync_replicas):
            return high_watermark
        # The next leader can be any member of the ISR, so a record is safe only when all of them
        # have it (chapter 8). A proposed member counts too: the controller may have accepted it
        # already, and could elect it before we learn of that (KIP-497).
        end_offset = flushed_offset
        maximal_isr = self.maximal_isr
        for replica_id, follower in self.followers.items():
            if follower.log_end_offset < end_offset and (
                replica_id in maximal_isr
                or self._is_about_to_join(replica_id, follower, leader_end_offset, now_ms)
            ):
                end_offset = follower.log_end_offset
        # Consumers may have read up to the old value, so it never moves back. A follower that has
        # not fetched in this epoch has the end offset UNKNOWN, and holds it in place.
        return max(high_watermark, end_offset)

    def have_all_reached(self, offset: int) -> bool:
        """Whether the logs of all followers end at `offset`."""
        return all(each.log_end_offset == offset for each in self.followers.values())

    def slowest_offset(self, now_ms: int) -> int | None:
        """Return the smallest end offset of the followers that make progress; None if none does."""
        since_ms = now_ms - self._max_lag_ms
        moving = (each for each in self.followers.values() if each.advanced_ms >= since_ms)
        return min((each.log_end_offset for each in moving), default=None)

    def propose_expansion(self, replica_id: int, high_watermark: int) -> bool:
        """Propose to add a follower to the ISR if it qualifies; True if there is a new proposal."""
        follower = self.followers[replica_id]
        if self.proposal is not None or replica_id in self.isr:
            return False
        # A member of the ISR may be elected, so it needs every acknowledged record. These end at
        # the high watermark. But a new leader's high watermark may lag behind its predecessor's,
        # which can be as high as the start of this epoch (KAFKA-7128).
        if follower.log_end_offset < max(high_watermark, self._epoch_start):
            return False
        if follower.log_end_offset < follower.join_offset:
            return False
        if not self._may_join(replica_id, follower):
            return False
        self._propose((*self.isr, replica_id))
        return True

    def propose_shrink(self, leader_end_offset: int, now_ms: int) -> bool:
        """Propose to remove followers that are not caught up; True if there is a new proposal."""
        if self.proposal is not None:
            return False
        # A dead follower in the ISR would stop the high watermark for ever. The leader only
        # proposes its removal, and keeps waiting for it until the controller has agreed. Otherwise
        # the controller could elect a replica that lacks acknowledged records (chapter 10).
        kept = tuple(
            replica_id
            for replica_id in self.isr
            if (follower := self.followers.get(replica_id)) is None
            or follower.is_caught_up(leader_end_offset, self._max_lag_ms, now_ms)
        )
        if kept == self.isr:
            return False
        self._propose(kept)
        return True

    def propose_removal(self, replica_id: int) -> None:
        """Propose to remove a follower that lacks acknowledged records, if it is in the ISR."""
        if self.proposal is None and replica_id in self.isr:
            self._propose(tuple(each for each in self.isr if each != replica_id))

    def answered(self, proposal: IsrProposal, error: ErrorCode) -> bool:
        """Apply the controller's response to `proposal`; return True if it must be sent again."""
        if proposal is not self.proposal or error in _DECIDED:
            return False
        # Only a definite refusal withdraws the proposal. After a timeout, the controller may have
        # applied it, so its members must stay in the maximal ISR.
        if error in _REFUSED:
            self.proposal = None
            return False
        return True

    def _propose(self, isr: tuple[int, ...]) -> None:
        brokers = self._brokers
        members = tuple(
            (broker_id, brokers[broker_id].epoch if broker_id in brokers else UNKNOWN)
            for broker_id in isr
        )
        self.proposal = IsrProposal(self._leader_epoch, self.partition_epoch, members)

    def _set_followers(self, image: PartitionImage, now_ms: int) -> None:
        """Update the table of followers from the partition's replicas.

        New followers that are in the ISR get time to catch up.
        """
        known = self.followers
        self.followers = {
            replica_id: known.get(replica_id)
            or Follower(now_ms if replica_id in image.isr else NEVER_MS)
            for replica_id in image.replicas
            if replica_id != self._leader_id
        }

    def _is_about_to_join(
        self, replica_id: int, follower: Follower, leader_end_offset: int, now_ms: int
    ) -> bool:
        """Whether a follower outside the ISR is caught up and eligible to join it.

        The high watermark waits for such a follower. Otherwise, under a steady load, the follower
        might never reach the high watermark, which it must do to join.
        """
        is_caught_up = follower.is_caught_up(leader_end_offset, self._max_lag_ms, now_ms)
        return is_caught_up and self._may_join(replica_id, follower)

    def _may_join(self, replica_id: int, follower: Follower) -> bool:
        """Whether the controller would accept the follower in the ISR, as far as is known."""
        broker = self._brokers.get(replica_id)
        return (
            broker is not None
            and broker.state.value == "unfenced"
            and broker.epoch == follower.broker_epoch
        )
