"""One node: its parts, its data directory, and its place in a cluster.

node             starts and stops a node
parts            creates its parts, and starts and stops them in order
hooks            what the test kit changes in them
node_process     runs a node as a process: signals and exit status
late_imports     keeps file descriptors for the modules that this process imports on use
ports            binds the node's addresses
data_dir         its lock, identity and markers
checkpointer     writes the checkpoints of all logs
kafka_directory  refuses a data directory of Apache Kafka
replica_host     applies metadata changes to the partitions and coordinators
cluster_member   connects the node to its cluster: registration and heartbeats
status_log       says which nodes are down or back, and when the majority is lost
cluster_clock    compares the node's clock with those of the others
leaderless       reports log ends, so that the longest log can be elected
faulty_replicas  hands over the partitions whose replicas cannot do their work
stored_metadata  reads the metadata of a stopped node, for commands
restore_marker   tells the cluster that a directory comes from a backup
quorum_growth    gives a cluster with one voter more
quorum_recovery  continues a cluster that has lost most of its voters
"""
