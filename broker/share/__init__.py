"""Share groups (KIP-932): the delivery of single records, and its durable state.

The members of share groups are in `group/`.

state         what is stored about a share partition: start offset, finished and failed records
records       the format of the records in `__share_group_state`
coordinator   the share coordinator: stores the states, and fences former leaders
persister     reaches the share coordinator of a share partition, on this node or on another one

On the leader of a partition, for `handlers/share_fetch.py` and `handlers/share_acknowledge.py`:

leader        the share partitions and share sessions of this node
request       applies the acknowledgements of a request, and waits until they are replicated
fetch         continues a ShareFetch: acquires records, or waits for some
sessions      what the node remembers between the requests of a member
partition     one share partition: loads and stores its window, and wakes waiting fetches
window        its rules: locks, delivery counts, acknowledgements
reading       finds the offered records in the log, and the gaps between them
dead_letters  writes the records that are given up to a dead letter topic
events        the log lines that say why a record came back
"""
