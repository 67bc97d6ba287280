"""The parts of a producer, in the order in which a record passes through them.

table         the records of one `send_many`
buffers       converts keys, values and headers to bytes
partitioner   chooses the partition of a record that names none
expiry        warns of records that are older than their topic's retention; recognises seconds
call_order    keeps the order of the calls for a topic, while some of them wait
accumulator   collects records in batches
bulk          appends many records at once
linger        decides when a batch is sent early, because a lone caller waits for it
sender        sends batches to partition leaders, and retries them
size_limits   tells a batch that is too large from an outage
transactional_sender   the same in transactions, which it also begins and ends
transaction   the rules for these
delivery      what `send` returns: the record's offset, when it is known
unseen_errors   the errors that the program has not checked, for `flush` and `close` to raise
in_flight     counts the deliveries of a program that sends many records
"""
