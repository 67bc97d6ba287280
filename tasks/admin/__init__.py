"""What commands and the web UI show of queues, and do to them.

job_states   decides the state of one job
counting     which records a count reads, and what it makes of them
state        the jobs and workers of a queue, and what needs attention
search       finds single jobs among its records
retries      finds the retries that are to run now
task_filter  which tasks the name in --task selects
letters      resends dead letters, except those of cancelled jobs
admin        reads all that from a cluster, writes instructions, and purges queues
operating    pauses and resumes a queue, and cancels or retries one job
stored       reads all unfinished jobs of a task queue, or deletes all that it owns
copying      copies a task queue to another cluster
deleting     deletes exactly the records that were shown
"""
