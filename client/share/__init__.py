"""The parts of `ShareConsumer` (KIP-932).

member         the heartbeats of a member of a share group
fetcher        sends fetches and acknowledgements to the leaders, and buffers the records
session        the share session with one leader: epochs, locks and unsent acknowledgements
acquired       finds the acquired records, and the gaps between them, in fetched batches
claims         the records whose locks the worker of a queue wants back
pace           which leader gets the next fetch, for how many records, and how long it may wait
holders        which task or thread has which open records
group_setup    the configs of a new group
feed           hands out the fetched records; what only a worker needs of the consumer
"""
