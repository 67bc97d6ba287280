"""The controller: decides on topics, brokers and options, and records the decisions.

controller         executes commands and applies committed records, on every node
broker_lifecycle   serves the brokers, on the active controller
catching_up        lets a node wait for all metadata that the active controller has committed

command            what a command returns; the commands are in
  topics           create, extend and delete topics; placement of replicas
  topic_batch      several of those in one commit
  brokers          register, fence and unregister brokers; their sessions
  isr              change in-sync replicas
  elections        elections that clients request, and the return to preferred leaders
  reassignments    move replicas to other brokers
  alterations      change the options of topics and brokers
  producer_ids     reserve producer ids
  restores         move leader epochs forward after a restore
  users            change the SCRAM credentials of users
  acls             create and delete ACLs
  voters           give the vote of a node to its disk; add voters
partitions         chooses leader, ISR and ELR after each change, also when a broker fails
log_ends           which replica has the longest log, if none is in sync
deletions          keeps a deleted topic's name unused until all brokers know of the deletion
leases             which brokers may still serve, although they are fenced
faults             takes damaged and full replicas out of the ISR
replica_limits     refuses more replicas than a broker can keep open
clocks             the time on which the clocks of the nodes agree
features           features that all brokers must support, and the storage format
cluster_log        log lines about changes of the cluster

`raft` replicates the records. docs/controller.md explains the whole.
"""
