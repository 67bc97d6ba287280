"""Share groups (KIP-932): the delivery of single records, and its durable state.

The members of share groups are in `group/`.

state         what is stored about a share partition: start offset, finished and failed records
records       the format of the records in `__share_group_state`
coordinator   the share coordinator: stores the states, and fences former leaders
persister     reaches the share coordinator of a share partition, on this node or on another one
"""
