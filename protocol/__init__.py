"""Formats of messages and record batches, without I/O: the modules use no clocks, files or sockets.

primitives            integers, strings and arrays, with their size limits
codec, schema         declare a message once: its fields, and the versions that have each field
compiler              generates Python source for each version of a message
lazy_dataclass        dataclasses that cost little at import
header                request and response headers, and the frame around a message
api/                  the messages, one module per API
acls                  access control lists, and filters for them
acl_command           the `minikafka acl add` command that would allow a denied request
consumer_protocol     subscriptions and assignments of consumer groups
assignors             divide the partitions of a group between its members
prompt_members        members whose session ends soon after their connection does
claims                how workers get their locks back from a new leader
offset_reset          the duration in the reset strategy by_duration
topic_names           which names a topic may have
topic_partition       the name of a partition
restored_epochs       how far leader epochs jump after a restore
dead_letters          the headers and the topic config of a share group's dead letters
envelope              the value of a job's record, by which dead letters are selected too
patterns              regular expressions in requests, matched in linear time
control               messages of the control plane
control_frame         their encoding in msgpack
sasl, scram           the SASL mechanisms: PLAIN and OAUTHBEARER; SCRAM
node_proof            how two nodes prove to each other that they know the cluster secret
peer_release          the releases beside which a node works
errors                Kafka's error codes
batch, records        record batches: the header, and the records
markers               control records that end transactions
rewrite               compaction and recompression of batches
compression, crc32c   compression codecs and checksum of batches
"""
