"""Consumer groups: their members, generations and committed offsets.

coordinator      the groups that this node coordinates; gives requests to one of the next two
classic          the classic protocol: performs the effects of a group's state machine
offset_manager   commits, deletes and expires the offsets of groups of any kind
group            the state machine of one classic group: joins, the assignment strategy, timeouts
modern           the shell that consumer groups (KIP-848) and share groups share
modern_group     their common state machine: members, epochs, sessions, the target assignment
modern_records   their common records
share_groups     the shell of share groups, and their work with the share coordinator
share_group      the state machine of one share group, with `share_assignor` and `share_records`
consumer         serves consumer groups, and changes groups between the two protocols
consumer_group   their state machine: one owner for each partition, static members, regexes
mixed_group      classic members in a consumer group, and the conversion of a group
consumer_records their records
server_assignors their assignors, `uniform` and `range`
timers           one timer for each group
kind             what every kind of group offers: checks of commits, and its description
shard            the groups of one partition of `__consumer_offsets`: loading and writing
offsets          the committed offsets of one group, and those of open transactions
records          the format of the records
"""
