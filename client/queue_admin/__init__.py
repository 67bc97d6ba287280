"""What commands and the web UI show of queues, and do to them.

state   the jobs and workers of a queue, and what needs attention
search  finds single jobs among its records
admin   reads all that from a cluster, retries jobs, and purges queues
"""
