"""Transactions: the coordinator of transactional producers (KIP-98, KIP-360, KIP-890).

coordinator     finds the transactional id of a request, and writes the states of its transactions
transaction     the state machine of one transactional id
shard           the transactional ids of one partition of `__transaction_state`
records         the format of the records
markers         writes the markers of ending transactions, through the leaders of the partitions
participation   asks the coordinator whether a partition belongs to a transaction
"""
