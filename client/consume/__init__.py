"""The parts of a consumer.

arguments         checks and converts its options
session           a running consumer: connects the other parts, and follows its group's assignment
subscription      the partitions that it reads, and their fetched records
deserializing     applies the deserializers to records
start             the rule for where reading starts
positions         collects the facts for that rule, and looks up offsets
first_assignment  remembers end offsets and seeks from before a member has partitions
unread            remembers new topics and partitions, in which "latest" starts earlier
fetcher           fetches ahead from all brokers; resets the position after OFFSET_OUT_OF_RANGE
truncation        detects that records which were read have disappeared (KIP-320)
ends              where `until_end` stops, and whether it has got there
partition_end     how compaction and transactions move that end in one partition
read_topics       checks that its topics exist, and stay the same
open_transactions waits for the transactions that hide records, and names them
open_records      the records that the program has not finished, which no commit passes
aborted_input     keeps a transaction from skipping the records of an aborted one
readers           allows one task or thread at a time to read with enable_auto_commit=True
commits           commits offsets, on request or at intervals
start_commits     commits where a new group starts, or warns that the program has not
idle_members      warns of a consumer in this process that holds up its group
feed              what only a worker needs of it
"""
