"""Kafka's in-sync rules, for chapter 10. `minikafka tutorial check 10` tests them.

me.id, me.log      a broker's name, such as "A", and its records (epoch, value)
me.high_watermark  the number of records that it knows to be acknowledged
me.in_sync         the set of in-sync replicas that it has last read
me.proposed        the whole set that it has asked for instead, or an empty one
me.ends            the end of each replica's log, as far as this leader knows
me.epoch_start     the end of its own log when it became the leader
me.min_in_sync     min.insync.replicas

a partition        leader, leader_epoch, partition_epoch, in_sync
"""

from .checker.given import Partition, Record, Replica

# --- Part 1: what acks=all waits for, and who may lead ---


def next_high_watermark(me: Replica, replicas: set[str]) -> int:
    """Return how many records this leader can acknowledge; 0 if none."""
    if len(me.in_sync) < me.min_in_sync:
        return 0
    return min(me.ends[each] for each in replicas)


def choose_leader(in_sync: set[str], alive: set[str]) -> str | None:
    """Return the next leader, or None if the partition has to wait."""
    return min(in_sync & alive, default=None)


# --- Part 2: where to truncate ---


def truncation_point(me: Replica, leader_log: list[Record]) -> int:
    """Return how many of its records this follower keeps under a new leader."""
    end = min(len(me.log), len(leader_log))
    while end > 0 and me.log[end - 1].epoch != leader_log[end - 1].epoch:
        end -= 1
    return end


# --- Part 3: while the in-sync replicas change ---


def waits_for(me: Replica) -> set[str]:
    """Return the replicas for which this leader's high watermark waits."""
    return me.in_sync | me.proposed


# --- Part 4: outdated proposals ---


def may_change(current: Partition, proposal: Partition) -> bool:
    """Return whether the controller accepts the proposed in-sync replicas."""
    return proposal.partition_epoch == current.partition_epoch


# --- Part 5: who may join ---


def may_join(me: Replica, end: int) -> bool:
    """Return whether this leader proposes a follower that has `end` records."""
    return end >= max(me.high_watermark, me.epoch_start)
