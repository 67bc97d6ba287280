"""Raft: replicates the metadata log, so that a majority of the voters keeps each decision.

raft             state machine of one node: elections, following a leader
election         a node's own candidacy: its timer, and the votes that it has got
fetching         a node's fetches: their timer, and which responses count
leader           state machine of the leader: serving fetches, committing
raft_log         epochs and offsets of the log, and where two logs diverge
voters           which disks vote
records          how records are stored, and those about the quorum
timeouts         the time limits
messages         messages between the nodes, and effects of the state machine

driver           runs the state machine with timers, disk and network
metadata_log     the log on disk
quorum_state     the vote on disk, and how much of the log was acknowledged
peers, link      connections to the other nodes
"""
