"""`minikafka demo`: kills nodes under load, and counts the records lost.

demo     the command
scenes   the events, for a single node and for a cluster
writer   the producer, which stores the acknowledgements
users    the users and ACLs of --secure
"""
