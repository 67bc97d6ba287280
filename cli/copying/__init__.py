"""Copies topics and task queues to another cluster, for `minikafka topic copy`.

run           what all steps share: the two clusters, and how to report
plan          which names are queues, and which are ordinary topics
queues        the steps for task queues; tasks/admin/copying writes their jobs
topics        the steps for ordinary topics
transactions  finds open transactions, and waits for them
creating      creates the topics at the destination
options       which options a topic needs to keep as much as its source
records       reads and writes the records, and saves the progress
progress      where a copy resumes, and which offset each record gets
deleted_keys  finds keys whose tombstones the source removed before they were copied
stalls        ends a copy that makes no progress
groups        copies the offsets of groups
missing       the last step: what the destination still lacks
"""
