"""Checks in the simulator that a cluster keeps working *while* it is slow or has a fault.

    make sim-liveness SEEDS=500     searches
    make sim-liveness SEED=17       repeats one run, and prints its logs

An odd seed draws the speeds of disks, processors and links, and faults before and during that
slowness. Every operation must succeed within a bound that grows with the slowness. Errors do not
count, because the clients try again.

An even seed draws faults that docs/network.md tolerates, and checks the pauses that the page
states. No client may get an error.

plan           what a seed draws, and the bounds on slow nodes
faults         the faults that heal before the slowness, and those that occur during it
tolerated      the faults of docs/network.md, with their pauses
former_leader  one more of them, in which clients move between two leaders of a partition
reused_name    another one, in which a topic is created again beside a node that is cut off
backlogs       checks that each partition of a share group and of a task queue gets its turn
operations     what the clients do, and the check that nothing is lost or stored twice
traffic        the same clients under a steady load, with the delay of each operation
cluster        nodes with host names and default options, and the check of pauses
world          runs a plan, and checks the bounds and the invariants of `tests/sim`
"""
