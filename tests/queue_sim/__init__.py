"""A whole task queue in the simulator of tests/sim: real brokers, senders and workers, with faults.

    make sim-queue SEEDS=200     searches
    make sim-queue SEED=17       repeats one run, and prints its events

environment   gives the clients the simulated time and seeded random numbers
history       what has happened to each job, and the promises about it
programs      the processes of senders and workers, and the task that they run
waits         checks that no due job waits beside an idle worker
world         the cluster with its programs, which a story drives
faults        what can go wrong: with workers, with brokers, and with topics
seeds         draws a story from a seed
"""
