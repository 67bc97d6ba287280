"""Metrics for Prometheus and health checks, on a port of their own (`--metrics`).

endpoints        the pages: /metrics, /health/live and /health/ready
families         every metric: its name, which is that of Kafka's JMX exporter, and its meaning
node_metrics     reads the metrics of a node from its parts
group_metrics    the groups that a node coordinates, and the share partitions that it leads
consumer_lag     how far consumer groups and share groups are behind, in records and in seconds
unread           finds the first record of a batch that a group has yet to read
other_leaders    asks other brokers where the partitions that they lead end
request_times    counts and times the requests of clients

The metrics are computed when Prometheus requests them, from counters and objects that the broker
has anyway. Only the durations of requests are measured on the way, and only with `--metrics`.
The text format and the server are in hosting/.
"""
