"""Functions that several request handlers use.

topics         finds topics, partition leaders and the addresses of brokers
commits        reads the offsets to commit
configs        describes and changes options
security       changes users and ACLs
transactions   errors for transactional producers
"""
