"""The broker: one node, which runs in one process with one event loop.

network/      accepts connections, reads requests, and sends responses in order
metrics/      Prometheus metrics and health checks
handlers/     one module per Kafka API
replica/      partitions: appending, replication, retention, and waiting requests
log/          the files of a partition: segments, indexes, recovery, compaction
group/        consumer groups and their committed offsets
share/        share groups: the delivery of single records, and its durable state
transaction/  transactional producers
coordinator/  the registry of coordinators; loads and stores their state
controller/   the cluster's metadata: topics, brokers, leaders, options
raft/         replicates the metadata log between the controllers
security/     ACLs, and the authorizer that decides with them

node                                   creates all parts, and starts and stops them
node_process                           runs a node as a process: signals and exit status
ports, addresses                       bind the node's addresses, and say which these are
data_dir, checkpointer                 its lock, identity and markers, and its checkpoints
replica_host, cluster_member           apply metadata changes, and connect the node to its cluster
cluster_clock                          compares the node's clock with those of the others
leaderless                             reports log ends, so that the longest log can be elected
faulty_replicas                        gives up replicas that are damaged or have no room
quorum_recovery                        continues a cluster that has lost most of its voters
config, group_config                   the options of brokers and topics, and those of groups
options, unsupported_options           how options are read, and why some are refused
process                                file descriptors, clocks and memory
kafka_directory                        refuses a data directory of Apache Kafka
installation                           the command that installs an optional package
http_server                            a small HTTP server, for metrics and the test kit
durations                              how long repeated operations took
refusal_log                            log lines for refused requests
security_problems                      what is wrong with the security between nodes, for `doctor`
storage_problems                       damage, repairs and a full disk, for `cluster-info`
events                                 the latest log lines, for `minikafka events` and the web UI
"""
