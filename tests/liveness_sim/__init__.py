"""Checks in the simulator that a cluster keeps working *while* it is slow, also if a node fails.

    make sim-liveness SEEDS=500     searches
    make sim-liveness SEED=17       repeats one run, and prints its logs

`tests/network_sim` tries listed faults one at a time. Here, a seed draws the speeds of disks,
processors and links, and faults before and during that slowness. Every operation must succeed
within a bound that grows with the slowness. Errors do not count, because the clients try again.

plan        what a seed draws, and the bounds
faults      the faults that heal before the slowness, and those that occur during it
operations  what the clients do, and the check that nothing is lost or stored twice
world       runs a plan, and checks the bounds and the invariants of `tests/sim`
"""
