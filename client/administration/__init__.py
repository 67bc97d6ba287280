"""The requests of the AdminClient.

topics         create, extend and delete topics; elections, reassignments, deleted records
configs        options of topics, brokers and groups
groups         groups of all types, and the committed offsets of consumers
share_offsets  the start offsets of share groups
transactions   transactions, and those that hang
users          users and their SCRAM credentials
acls           access control lists
brokers        brokers, their disks and producers, and the controllers
"""
