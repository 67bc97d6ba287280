"""The broker: one node, which runs in one process with one event loop.

node/         creates all parts, starts and stops them, and connects them to the cluster
metrics/      Prometheus metrics and health checks
network/      accepts connections, reads requests, and sends responses in order
security/     who may connect: TLS, SASL, users and the cluster secret
handlers/     one module per Kafka API
requests/     the way from a request to its handler: routes, permissions and ACLs, the response
group/        groups of each kind, and their committed offsets
share/        share groups: the delivery of single records, and its durable state
transaction/  transactional producers
coordinator/  the registry of coordinators; loads and stores their state
controller/   decides on topics, brokers, leaders and options
repair/       fills the holes of damaged logs from other replicas
replica/      partitions: appending, replication, retention, and waiting requests
peers/        how a broker asks another one: which, at which address, over which connection
metadata/     the state of the cluster, and the records that change it
raft/         replicates the metadata log between the controllers
log/          the files of a partition: segments, indexes, recovery, compaction
config/       the options of brokers, topics and groups
runtime/      clocks, file descriptors and log lines
"""
