"""Membership in a consumer group.

membership    the state machine of a member: joining, heartbeats, rebalances
driver        runs it: sends its requests and keeps its timer
coordinator   finds the group's coordinator, and sends requests to it
offsets       fetches committed offsets, and converts those to commit

`consume/commits.py` commits them, also automatically.
"""
