"""Functions that several request handlers use.

topics            finds topics, partition leaders and the addresses of brokers
commits           reads the offsets to commit
consumer_groups   the feature that consumer groups need
configs           describes options
alterations       changes options
security          changes users and ACLs
share_groups      finds the share groups, if the cluster supports them
share_requests    the session and the acknowledgements of ShareFetch and ShareAcknowledge
share_states      the partitions in requests to the share coordinator
transactions      errors for transactional producers
"""
