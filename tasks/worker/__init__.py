"""The worker of a queue: what it adds to the client's `Worker`.

queue_worker     QueueWorker, which puts the parts together
job_source       fetches jobs from all partitions, and takes short ones ahead
job_queue        how many jobs it takes ahead, and which it gives back
delayed_retries  retries that wait in the cluster, as delayed jobs
scheduler        sends the ticks of schedules
upkeep           sets the configs of topic and group, and deletes finished jobs
"""
