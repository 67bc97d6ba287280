"""What all coordinators have in common, and the registry that connects them to the node.

registry       the coordinators by their internal topic: one row for each
node_parts     the parts of the node that a coordinator may use
coordinator    finds the shard of a key, such as a group id; starts and ends shards with leadership
shard          one partition of an internal topic: loads the state from it, and writes changes to it
errors         the errors for clients if a coordinator is loading, has moved or cannot write
table          the state that a compacted log describes, with open and ended transactions

`requests/coordinators.py` creates them at their first use.
"""
