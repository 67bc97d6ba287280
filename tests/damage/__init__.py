"""The sweep: each kind of file gets each kind of damage, on one node, and clients lose nothing.

cases       the kinds of file, and the cases: a file, its damage, the node's role and the moment
content     what clients store before the damage, and what they get afterwards
cluster     simulated nodes, and an operator who moves leaders and replaces disks
prepared    the disks with the content, from which each simulated case starts
sweep       runs one case in the simulator, and checks it
seeds       random damage on several nodes, together with other faults
power       a power failure of all nodes under load, after which one stays down
ledger      which disk has an intact copy of which committed batch

`tests/sim/damage.py` has the kinds of damage.
"""
