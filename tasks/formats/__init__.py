"""What applications, workers, commands and the web UI all know about queues.

names         the topics and the group of a task queue
attempts      the headers of a job that has run before
instructions  the pauses, cancellations and retries that operators have asked for
hook_log      for which dead letters the hooks were sent
receipts      how finished jobs have ended
retention     the configs with which a queue's topics keep their records
ticks         how far each schedule has come

The format of a job itself is in `protocol/envelope.py`.
"""
