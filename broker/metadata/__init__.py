"""The state of the cluster, as every node knows it. `controller` decides on its changes.

image          brokers, topics, partitions, users and ACLs
records        the types of records that change the image
snapshot       the image as bytes
snapshot_file  keeps a snapshot on disk, for a fast start
live_config    the options that are in force
acl_table      the ACLs, indexed by resource
"""
