"""Simulations: the real code on disks that lose data and networks that fail.

Crash tests:

disk        a disk in memory, with current, durable and pending data
faults      makes a chosen disk call fail
crash       the possible contents of a disk after a crash
damage      flips a bit of a file, cuts it, removes it, or makes it old or unreadable
files       the broker's `Files` on a simulated disk
history     the batches appended to a partition, and those that a restart must find
log_run     random operations on one partition, with flushes and restarts
log_check   starts the partition on the disk after a crash, and checks it
log_states  checks many crash states of a log run
node_run, node_check, node_states    the same for a whole node
crash_sample                         the same for a node that a subclass uses and checks:
transaction_states, share_states     with open transactions, and with a share partition

Network and processes:

loop        an event loop with simulated time and without sockets
process     a process that can be paused and killed
network     hosts, their listeners, and the faults between them
names       name servers, which may be slow or dead
link        one direction between two hosts, with delays, losses, a speed and interruptions
transport   a connection over two links
stream      the client side of a connection, with the methods of asyncio's streams
trace       a hash of all events, and the last events as text

Clusters:

setup       the parameters of a run, drawn from its seed
machine     a host with its disk, clock and node
cluster     the machines of a cluster, for `world`, `three_nodes` and tests/damage
clients     producers, consumers and members of a group
counting    clients that count records in transactions
pipelining  producers that read responses like librdkafka
compacted   a client that sets and deletes keys of a compacted topic in transactions
sharing     a share group, and the client that writes its jobs
operator    moves partitions, changes options, and recreates a topic
nemesis     injects faults
starving    lets the nodes run only for a part of the time
restoring   restores a backup of all nodes, while clients keep running
world       runs a cluster with all of these, and checks safety and liveness
overtaking  such a world, whose leaders change while batches are in flight
runner      the command line of all simulations with seeds
search      runs these worlds with it, for `python -m tests.sim`
scenario    a world without clients and random faults, which a test drives step by step
three_nodes three nodes with one partition, without checks of invariants
succession  such nodes, one of which keeps leading beside its successor
watch       checks invariants during the run
leases      checks what replaced leaders do, and counts the extensions of leases
fencing     tracks the owners of transactional ids, which explains fatal errors
owners      checks that each partition has one owner in the group
share_history    what happened to the jobs of the share group, and the checks of it
cluster_history  what the clients sent and read
as_events        gives that to the checker in `minikafka.history`
cluster_check    the checks that this checker lacks
quorum_world, voter    a quorum of controllers without brokers
"""
