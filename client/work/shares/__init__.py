"""The records of a worker in a share group.

source      fetches and acknowledges them
queue       how many records to take, and which to give up
job_source  the source of a queue's worker, which reads all partitions and takes short jobs ahead
job_queue   how many jobs it takes ahead, and which it gives back
backlog     finds the records that retention has deleted
group       sets the configs of the share group
"""
