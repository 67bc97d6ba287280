"""A whole task queue in the simulator of tests/sim: real brokers, senders and workers, with faults.

    make sim-queue SEEDS=200     searches
    make sim-queue SEED=17       repeats one run, and prints its events

environment   gives the clients the simulated time and seeded random numbers
history       what has happened to each job, and the promises about it
stage         the brokers, and the record of jobs and violations
programs      the processes of senders and workers, and the task that they run
world         runs a story with these, and checks the promises at its end
waits         checks that no due job waits beside an idle worker
calls         checks that a job pays only for its own calls, and that these come to an end
children      stands in for the child processes of a worker
episodes      deployments, failing starts, rolling restarts, bad jobs, and jobs that wait for a lock
endings       checks hooks and receipts
ticks         decides which ticks of a schedule must become jobs
operators     pauses the queue and cancels jobs, and checks that workers obey
starts        makes workers slow, frozen or late with a child, and checks what they start
faults        what can go wrong: with workers, with brokers, and with topics
seeds         draws a story from a seed
"""
