"""What all parts of a node use of their process.

process      clocks and memory
events       the latest log lines, for `minikafka events` and the web UI
refusal_log  log lines for refused requests
invariants   reports a broken invariant
tasks        starts background work, and reacts to its failure
steps        runs long work in short steps
step_type    the type of such work
time_slice   limits work by its duration
patience     gives an attempt more time after a slow one
outcome      lets a coroutine wait for a callback
"""
