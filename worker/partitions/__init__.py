"""The records of a worker in a consumer group.

source        fetches them
ledger        those in flight: the order of records, and which offsets can be committed
finished      which records beyond the committed offset are done, in a commit's metadata
handovers     when to give up a partition in a cooperative group
commits       commits the offsets
transactions  commits with `exactly_once`
"""
