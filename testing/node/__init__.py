"""The part of the test kit that runs inside a broker process started by `minikafka.testing`.

node     a broker with the parts that tests may change
port     starts such a broker with a test port: HTTP with JSON, and the table of its requests
faults   the requests that start and end faults
clock    the clock of the broker
advance  advances that clock, and does the work that becomes due

snapshots        reset the broker, or restore its topics, records and groups
saved_logs       the logs in a snapshot
members          the members of groups of any kind, which a restore removes
users            the users and ACLs in a reset and in a snapshot
transactions     the open transactions, which a reset aborts
temporary_files  the files of a broker whose data is removed with it

The faults, and what they use:

fault            the options that all faults share, and how often each has fired
disk_faults      the disk is full, or slow to flush
network_faults   this node does not reach other nodes
group_faults     a group loses its coordinator, or rebalances
redelivery       a group receives records a second time
share_redelivery its part for share groups
request_faults   an API returns errors, is slow, or closes the connection
request_topics   whether a request names the topic of such a fault
share_errors     the errors of partitions in share sessions
system_calls     the system calls that disk_faults replaces
outgoing_connections   the connections that network_faults breaks
"""
