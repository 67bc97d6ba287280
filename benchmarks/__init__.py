"""The benchmarks: `python -m benchmarks`. See README.md.

__main__     the options, and where the results go
runner       selects suites, starts and warms up their targets, and lets them take turns
report       medians, ratios and tables
machine      its description, and how busy other programs keep it

suites/      what is measured; each suite is a table
suite        what a suite declares
targets      the programs that are measured
cluster      the running nodes of a target

librdkafka   measurements with confluent-kafka, which several suites share
operations   what an operator does, as the manual describes it
watcher      another client, which notes how long it has to wait
wire         a blocking connection without a client library
pipeline     sends encoded requests as fast as possible
process      CPU time and memory; functions in a process of their own
jobs/        those functions
"""
