"""The membership of share groups (KIP-932).

group      the state machine of one group
service    serves them, and works with the share coordinator
records    their records
assignors  which member gets which partitions
"""
