"""Functions that several request handlers use.

topics            finds topics, partition leaders and the addresses of brokers
cut_off           the leader that a broker without a controller names to some clients
commits           reads the offsets to commit
prompt_members    tells a classic group when such a member disconnects
configs           describes options
alterations       changes options
security          changes users and ACLs
share_groups      finds the share groups, and the ids of their topics
share_requests    the session and the client of ShareFetch and ShareAcknowledge
share_states      the partitions in requests to the share coordinator

follower_fetch        the Fetch requests of followers
repair_fetch          the Fetch requests of damaged replicas
implicit_fetch        a fast path for the idle partitions of a Fetch request without a session
fetch_responses       the parts of a Fetch response that consumers and followers share
produce_pauses        when a Produce request may pause, and how it keeps its batches meanwhile
produce_shortcut      a fast path for Produce requests that resemble the previous one
produce_transaction   Produce requests that begin a transaction in a partition
"""
