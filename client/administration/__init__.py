"""The requests of the AdminClient, and the operations on groups that combine them.

topics          create, extend and delete topics; elections, reassignments, deleted records
side_topics     creates the topics for delayed records and dead letters
durability      repairs their configs, and those of a queue's topic
single_copies   finds the topics with one replica in a cluster of several brokers
configs         options of topics, brokers and groups
groups          groups of all types, and the committed offsets of consumers
share_offsets   the start offsets of share groups
transactions    transactions, and those that hang
users           users and their SCRAM credentials
acls            access control lists
brokers         brokers, their disks and producers, and the controllers
permissions     what the user may do, for tools that show the rest
remedy          the `minikafka acl add` command in the error of a missing permission

The same for groups of all types; commands and the web UI only format the results:

positions       reads and writes committed offsets and start offsets
lag             how far a group is behind
resets          moves a group to a start position
start_position  where to start reading: the beginning, the end, an offset or a time
"""
