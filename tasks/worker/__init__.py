"""The worker of a queue: what it adds to the `Worker` for any topic.

queue_worker     QueueWorker, which puts the parts together
job_policy       what a queue changes in the decisions of a worker
job_source       fetches jobs from all partitions, and takes short ones ahead
jobs_in_flight   how many jobs it takes ahead, and which it gives back
quarantine       lets a job that may crash its worker run alone in the process
lifespan_guard   protects jobs from a lifespan that ends early
retry_routing    keeps retries from filling the window behind a long job
tries            how often a job is tried
delayed_retries  retries that wait in the cluster, as delayed jobs
channel_watch    follows the instructions of operators
channel_rewrite  deletes those that no longer apply
scheduler        sends the ticks of schedules
hook_sender      sends the jobs that call hooks
receipt_writer   writes the receipts of finished jobs
topic_writer     the producer of these two
second_import    warns if the main script was imported again, and has a second queue
upkeep           sets the configs of topic and group, and deletes finished jobs
"""
