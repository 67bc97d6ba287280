"""The classic group protocol.

group    the state machine of one group: joins, the assignment strategy, timeouts
service  performs its effects
records  its record
"""
