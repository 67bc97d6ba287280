"""The commands of the work queue.

worker          runs queues, or calls a function for each record
handler_import  finds the function or queue
worker_queues   checks the options for queues
other_kind      explains how to change the kind of a worker's group
queue           lists, shows and purges queues
queue_requests  its requests to the cluster
queue_tables    its tables
queue_warnings  its warnings and notes
dead_letters    lists, shows and resends the dead letters of a worker
"""
