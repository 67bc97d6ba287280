"""The commands that manage a cluster.

topic              manages topics
topic_copy         copies topics and task queues to another cluster
copy_output        runs such a copy, and shows what it does
topic_reassign     moves partitions
topic_records      deletes records
broker_config      shows and changes the options of running brokers
remove_broker      unregisters a broker that has no replicas and has stopped
group              manages consumer groups and share groups
transaction        lists transactions, and aborts those that hang
user               manages users and their passwords
user_files         writes the settings of a user for its clients
acl                manages ACLs
acl_options        turns its options into ACLs
option_changes     -c and --delete-config, for topics, groups and brokers
chosen_partitions  checks the partitions that a user names
"""
