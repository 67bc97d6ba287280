"""The commands of the work queue.

worker          calls a function for each record
handler_import  finds the function
worker_metrics  serves the worker's statistics
dead_letters    lists, shows and resends the dead letters of a worker
"""
