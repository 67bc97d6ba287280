"""Membership in a group.

member             what all members share: effects, changes of partitions, polls, errors
classic_member     the state machine of the classic protocol: joining, heartbeats, rebalances
heartbeat_member   that of the newer protocols, in which the coordinator assigns partitions
consumer_member    adds what a consumer group needs: one owner for each partition (KIP-848)
driver             runs a member: sends its requests and keeps its timer
coordinator        finds the group's coordinator, and sends requests to it
offsets            fetches committed offsets, and converts those to commit
outcome            whether a transaction that has got a member's offsets has failed

`consume/commits.py` commits them, also automatically.
"""
