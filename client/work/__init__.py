"""The parts of a worker.

A worker fetches records and calls the user's function, the handler, for each. A record that has
failed for good is written to another topic, as a dead letter.

partitions/       the source of records in a consumer group
shares/           the source of records in a share group
dead_letters/     writes, reads and resends dead letters

dispatcher        starts handlers, and decides about retries, pauses and dead letters
policy            the decisions that a task queue can change
in_flight         which record runs next
handler           the user's function, and the ways in which it fails
calls             one call of it, in a context of its own, up to the end of what it returns
failure_report    a failure as text, without its frames
pauses            the backoff, and the probes of a paused worker
retries           the retry policy, and retries that wait in memory
forwarder         moves the delayed jobs that are due to their topics
moves             keeps a moved job from starting before the forwarder has committed
service           the defaults of a worker that runs as a service
deleting          deletes finished records, and no others at the same offsets
runners           run it in the event loop, in threads or in processes
handler_process   one such process
child_monitor     what that process reports between calls, or while one hangs
stacks            where a running handler is
lifespan_state    whether the resources of a queue's tasks are open
starts            lets a runner wait, immediately before a call, until the record may start
quiet             when a loop may wait longer, because it has nothing to do
stalls            the warning about a partition that only waits for retries
supervisor        keeps it running when delayed jobs or dead letters cannot be written
statistics        its counters and durations
clock             the time of delays and backoff, which a test can advance
waits             the time limits of a worker that stops
real_time         a clock that also runs in tests that freeze the time
"""
