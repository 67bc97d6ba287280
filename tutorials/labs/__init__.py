"""The experiments of `minikafka lab`.

Lab 1, load levelling:

load_levelling    runs the same burst of requests without and with a queue
generator         sends the requests at a fixed rate; a process
jmeter            lets Apache JMeter send them instead, with load_levelling.jmx; a process
service           processes each request, or writes it to a topic; a process
http_service      the HTTP server of the service
drain             a consumer that processes the requests in the topic; a process
outcomes          the response to each request
sink              the processed requests, in a database
accounts          compares outcomes and sink: the results of one run

Lab 2, workers:

workers           sends the same records to different kinds of workers
worker_process    one worker; a process
work              the kinds of work, and the kinds of workers
journal           when each record was processed
cell              the measurements of one worker, from its journal; median and range of repetitions

Lab 3, a running cluster:

cluster_view      the state of a cluster after one step
cluster_picture   draws these states

The load of lab 1 on a task queue:

burst             enqueues the jobs, kills a worker, and counts the jobs that ran
burst_worker      one worker, which keeps a journal; a process
pauses            the longest garbage collection and the longest flush during the burst

Used by several labs:

child             starts and stops the processes
lessons           the results in a sentence
pictures          the results as diagrams
"""
