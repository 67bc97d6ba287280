"""The requests of the AdminClient.

topics         create, extend and delete topics; elections, reassignments, deleted records
configs        options of topics, brokers and groups
delay_topic    the topic in which delayed jobs wait, for producers and workers
groups         consumer groups and their offsets
transactions   transactions, and those that hang
users          users and their SCRAM credentials
acls           access control lists
brokers        brokers, their disks and producers, and the controllers
"""
