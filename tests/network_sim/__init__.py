"""Checks in the simulator that a cluster keeps working *while* its network has a fault.

    make sim-network SEEDS=100     searches
    make sim-network SEED=17       repeats one run, and prints its logs

It has the faults that docs/network.md tolerates, one at a time, and checks the pause that the page
states. `tests/liveness_sim` has the slow nodes.

world    three nodes with host names and default options, and the check of pauses
traffic  a producer, a group, transactions and a queue, with the delay of each of their records
faults   the tolerated faults, and the story of a seed
"""
