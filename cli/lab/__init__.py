"""`minikafka lab`: experiments with queues, workers and a cluster.

lab       the command
burst     sends a burst through a task queue, and kills one of two workers
workers   compares threads, a thread pool and processes
cluster   kills one of three nodes and adds a fourth
results   options and result files of all experiments
"""
