"""Benchmarks for brokers that speak Kafka's protocol, and for client libraries.

    python -m benchmarks          brokers, through librdkafka
    python -m benchmarks.raw      brokers, through raw sockets, next to the limits of the machine
    python -m benchmarks.client   minikafka's client and other Python clients on one broker
    python -m benchmarks.groups   the start of a consumer group, and the departure of a member
    python -m benchmarks.worker   the cost of `Worker`
    python -m benchmarks.queues   minikafka as a work queue, beside Celery and Dramatiq on Redis
    python -m benchmarks.delayed_jobs  a job due in 3 s, behind 100,000 that are due tomorrow
    python -m benchmarks.transactions  transactions on minikafka and on Apache Kafka
    python -m benchmarks.security  TLS on minikafka and on Apache Kafka, and the cost of ACLs
    python -m benchmarks.cluster  three nodes: failover, replication, 1,000 partitions
    python -m benchmarks.throwaway  how long tests wait for a broker
    python -m benchmarks.ui       the web UI: first view, frames, cost for the brokers

Modules of the first command:

    __main__     runs rounds of jobs on each broker
    job          the list of jobs: one per row of the table
    workload     runs one job with librdkafka, in a separate process

Of the raw benchmark:

    raw          runs the measurements
    data_path    produce and fetch requests
    scale        many partitions and connections, memory, start-up
    log_size     fetches from a small and a large log
    limits       minimal servers, which show the limits of the machine
    pipeline     sends many requests over few or many connections, and measures them
    effort       duration and number of measurements

Of the client benchmarks:

    client       runs each job with each client
    client_job   a job, its result, and the measurement of time and memory
    client_workload, asyncio_clients, blocking_clients    run one job, in a separate process
    groups, group_workload    the same for consumer groups
    worker       `Worker` with each kind of concurrency

Of the cluster benchmark:

    cluster      runs the parts and prints the table
    three_nodes  starts a cluster of real processes; kills and restarts its nodes
    failover     the time from the death of a leader until its partitions accept records again
    streams      the longest interruption of continuous reads and writes
    replication  replication factor 3 compared with 1

Shared:

    target       the brokers that can be measured: start, stop, clean up
    wire         a blocking connection, and the requests of the benchmarks
    process      CPU time, memory and CPU affinity of a process
    report       medians, markdown tables, JSON files

Compare ratios within one run: absolute values differ between machines. No benchmark fails because
of a slow result.
"""
