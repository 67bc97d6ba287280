"""The parts of a consumer.

session           a running consumer: connects the other parts, and follows its group's assignment
subscription      the partitions that it reads, and their fetched records
positions         where reading starts: at the committed offset, or as `auto_offset_reset` says
first_assignment  remembers end offsets and seeks from before a member has partitions
fetcher           fetches ahead from all brokers; resets the position after OFFSET_OUT_OF_RANGE
truncation        detects that records which were read have disappeared (KIP-320)
commits           commits offsets, on request or at intervals
idle_members      warns of a consumer in this process that holds up its group
feed              what only a worker needs of it
"""
