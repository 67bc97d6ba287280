"""The parts of a worker.

dispatcher        starts handlers, and decides about retries, pauses and dead letters
queue             which record runs next
partitions        the source of records in a consumer group
ledger            its queue: the order of records, and which offsets can be committed
shares            the source of records in a share group
share_queue       its queue: how many records to take, and which to give up
share_letters     its dead letters
share_group       sets the configs of a share group
finished          which records beyond the committed offset are done, in a commit's metadata
handler           the user's function, and the ways in which it fails
pauses            the backoff, and the probes of a paused worker
runners           run it in the event loop, in threads or in processes
handler_process   one such process
handovers         when to give up a partition in a cooperative group
results           commits, dead letters and statistics
dead_letter_topic creates the topic for dead letters
transactions      commits with `exactly_once`
forwarder         moves delayed jobs to their topics
clock             the time of delays and backoff, which a test can advance
waits             the time limits of a worker that stops
real_time         a clock that also runs in tests that freeze the time
"""
