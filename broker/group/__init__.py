"""Groups: their members, generations and committed offsets.

Each kind has a folder with its state machine (`group`), its shell (`service`) and its `records`.

classic/        the classic protocol, in which a member assigns the partitions
consumer/       consumer groups (KIP-848)
share/          the members of share groups (KIP-932); `broker/share` delivers their records
modern/         what consumer groups and share groups have in common
coordinator     the groups that this node coordinates; gives each request to its kind
offset_manager  commits, deletes and expires the offsets of groups of any kind
timers          one timer for each group
kind            what every kind of group offers: checks of commits, and its description
shard           the groups of one partition of `__consumer_offsets`: loading and writing
offsets         the committed offsets of one group, and those of open transactions
lag             how far a group is behind, for metrics and share groups
records         the keys of all records, and the values of offsets
"""
