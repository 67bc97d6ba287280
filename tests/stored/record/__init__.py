"""Records a release for the tests of this folder's parent: `make record-release TAG=v0.8.0`.

release    installs the release, checks its public names, and saves the recording
nodes      the archives of a stopped node, a killed node and a cluster
topics     the topics, options, groups and transactions in these archives
queues     the archive of a queue and its copy
queue_app  the application of that queue

If a release stores a new kind of state, add it to `topics` or `queues` before you record it.
"""
