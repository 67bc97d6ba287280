# %% [markdown]
"""
# 14. Operating a cluster (optional)

> **How do you change a cluster while it is running?**

![A cluster, with the brokers in orange](figures/14.svg)

**At the end of this chapter,** you have added a broker to a cluster, restarted all its nodes and
damaged a file, without losing a record. No other chapter needs this one.

A cluster runs for years. In that time it needs more machines and new versions, and its disks wear
out. In this chapter you do an operator's work on real nodes. After each step, you look for every
record that was acknowledged.

You need replication (chapter 8) and failover (chapter 10).
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import matplotlib.pyplot as plt
    import prometheus_client

    from minikafka.tutorials.support.classroom import BLUE, ORANGE, BrokerCluster
    from minikafka.tutorials.support.operating import Load, metric, recover, run_command, wait_until
    from minikafka.tutorials.support.workshop import check
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import time
from contextlib import suppress

from minikafka import NewTopic, TopicPartition
from minikafka.sync import AdminClient

# %% [markdown]
"""
## Add a broker

We begin with three brokers, and a topic with three replicas of each partition.

Inside `with load:`, a producer keeps writing orders with `acks=all`. Start a fourth broker under
this load. On a machine of its own, you would run `minikafka serve --node-id 4 --join HOST:PORT`,
with the controller address of one of the first three.
"""


# %%
if earlier := globals().get("cluster"):  # from an earlier run of this cell
    earlier.close()
cluster = BrokerCluster(
    "-c", "log.verify.interval.ms=1000", "-c", "offsets.topic.num.partitions=4", has_metrics=True
)
admin = AdminClient(bootstrap_servers=cluster.bootstrap_servers)
admin.start()
admin.create_topics([NewTopic("orders", 4, 3, {"min.insync.replicas": "2"})])
load = Load(cluster, "orders")


def partitions(topic="orders"):
    return admin.describe_topics([topic])[0].partitions


def print_replicas():
    for node in cluster.brokers:
        stores = [each.index for each in partitions() if node in each.replicas]
        leads = [each.index for each in partitions() if node == each.leader]
        print(f"broker {node} stores the partitions {stores}, and leads {leads}")


with load:
    cluster.join()
print_replicas()

# %% [markdown]
"""
The new broker has nothing to do, because partitions never move by themselves. You move them with a
**reassignment**, which gives a partition a new list of replicas:

1. The controller adds the new replica. It copies the log from the leader, like any follower.
2. When it has caught up, it joins the in-sync replicas.
3. Only then does the controller remove the old replica.

So the partition never has fewer copies than before. `run_command` runs a command of `minikafka` for
our cluster, and `load.audit()` compares the topic with what the producer was told:
"""

# %%
with load:
    run_command(cluster, "topic reassign --all")
print_replicas()
print(load.audit())

# %% [markdown]
"""
Real partitions have gigabytes, and copying them competes with the clients for disk and network. The
option `--throttle` limits the bytes per second of a move.

## Restart node by node

To install a new version, you restart one node after the other. This is a **rolling restart**. A
broker that gets SIGTERM hands its partitions over to other leaders before it exits, so the cluster
does not have to detect a failure.

The important step is the wait in between. A broker that runs again may still be catching up. If you
stop the next one too early, a partition can be left with one in-sync replica, and
`min.insync.replicas=2` stops its writes. `cluster-info --wait` returns when all are in sync again.
"""

# %%
recover(cluster)  # an interrupted cell may have left a broker down
began, restarts = time.monotonic(), {}
with load:
    for node, broker in cluster.brokers.items():
        stopped = time.monotonic()
        broker.stop()  # SIGTERM
        broker.start()
        restarts[node] = stopped - began, time.monotonic() - began
        run_command(cluster, "cluster-info --wait 60")
print(load.audit())

figure, axes = plt.subplots(figsize=(8, 2.6))
waits = {each.sent_s - began: 1000 * each.waited_s for each in load.writes if each.sent_s > began}
axes.plot(waits.keys(), waits.values(), ".", color=BLUE)
for node, (start, end) in restarts.items():
    axes.axvspan(start, end, color=ORANGE, alpha=0.2)
    axes.text(start, 1.02, f"broker {node}", transform=axes.get_xaxis_transform())
axes.set(xlabel="seconds", ylabel="ms until acknowledged")
axes.spines[["right", "top"]].set_visible(False)

# %% [markdown]
"""
Each dot is a record, and each orange band a restart. A few records may wait longer while the
producer finds the new leader, but none fails. Its retries write no duplicates, because it is
idempotent (chapter 5).

## Flip a bit

A disk can return wrong bytes without reporting an error. The checksum of each batch (chapter 3)
reveals that. A broker verifies all its files in the background
(`broker/replica/verifier.py::Verifier`): by default once a week, and in this chapter every second.

Change one bit in the file of a leader, so that `order` becomes `Order`:
"""

# %%
recover(cluster)
leader = cluster.brokers[partitions()[0].leader]
file = min((leader.data_dir / "orders-0").glob("*.log"))
position, logged = file.read_bytes().index(b"order"), len(leader.log)


def on_disk():
    with suppress(FileNotFoundError, PermissionError):  # while the broker replaces the file
        return file.read_bytes()[position : position + 5]


with file.open("r+b") as segment:
    segment.seek(position)
    segment.write(bytes([ord("o") ^ 0b0010_0000]))
print("damaged: ", on_disk())
wait_until(lambda: on_disk() == b"order")
print("repaired:", on_disk())
print(load.audit())
print(leader.log[logged:].replace(f"{leader.data_dir}/", ""))

# %% [markdown]
"""
The broker's log tells the story. It found a batch with a wrong checksum, got the same offsets from
another replica, and put them in its place. This works as long as each batch is intact on some
replica. What is left for you is to check the disk.

Replicas are no backup, though: if you delete a topic by mistake, all of them delete it.

## Three alerts that matter

A cluster hides failures so well that you can miss them, until one more stops it. So each node
publishes numbers, its **metrics**. A system such as Prometheus collects them, and raises an
**alert** when one stays wrong. Begin with these three:

| alert | what it means | what to do |
|---|---|---|
| offline partitions | a partition has no leader: clients cannot use it | start its brokers, now |
| under-replicated partitions | a replica is not in sync | repair it before the next one fails |
| growing consumer lag | a group does not keep up | look for stuck consumers, or add some |

Let us cause all three. The topic `clicks` has its only replica on broker 4, which we kill. And the
group `billing` has processed all orders so far, but has no consumer any more.
"""

# %%
ALERTS = {
    "offline": "kafka_controller_kafkacontroller_offlinepartitionscount",
    "under-replicated": "kafka_server_replicamanager_underreplicatedpartitions",
    "lag": "kafka_consumergroup_lag",
}


def alerts():
    return {name: metric(cluster, full_name) for name, full_name in ALERTS.items()}


recover(cluster)
if "clicks" not in admin.list_topics():
    admin.create_topics([NewTopic("clicks", replica_assignments={0: [4]})])
ends = {TopicPartition("orders", r.partition): r.offset + 1 for r in cluster.records("orders")}
admin.alter_group_offsets("billing", ends)
print("all is well:     ", alerts())

expected = {"lag"}  # and what broker 4 causes, which the exercises change
for each in [*partitions(), *partitions("clicks")]:
    if 4 in each.replicas:
        expected.add("offline" if len(each.replicas) == 1 else "under-replicated")

with load:
    cluster.brokers[4].kill()
    try:
        wait_until(lambda: expected <= {name for name, value in alerts().items() if value})
        print("broker 4 is dead:", alerts())
    finally:
        cluster.brokers[4].start()
    run_command(cluster, "cluster-info --wait 60")
print("broker 4 is back:", alerts())
print(load.audit())

# %% [markdown]
"""
Only `clicks` was offline. The partitions of `orders` were under-replicated, like those of the
internal topic with the committed offsets, and kept working. The lag stays although all brokers are
healthy again: it is the only one of the three that tells you whether the work gets done.

Each restart leaves partitions under-replicated for a moment, so let that alert wait for some
minutes. As on any server, also watch that the process runs and that the disk has room.
[Metrics](../docs/metrics.md#alerts) has complete rules for Prometheus.

## What to remember

- A new broker gets existing partitions only through a reassignment, which copies before it removes.
- Restart one node at a time, and wait until all replicas are in sync before the next.
- Checksums find damage, and another replica repairs it.
- Alert on offline partitions, under-replicated partitions and growing lag.

[Production](../docs/production.md) has the steps for your own machines.

## In Apache Kafka

- **The steps are the same, with other tools.** `kafka-reassign-partitions.sh` moves partitions, and
  `kafka-topics.sh --describe --under-replicated-partitions` shows what a restart has to wait for.
- **A broker does not repair a flipped bit.** The Java consumer notices the wrong checksum, but
  confluent-kafka returns the damaged record unless you set `check.crcs=true`. An operator has to
  make an intact replica the leader, and have the damaged one copied again.
- **Metrics come through JMX**, Java's interface for monitoring, as `OfflinePartitionsCount` and
  `UnderReplicatedPartitions`. The lag of a group comes from its consumers or a separate exporter.

## Exercises

In both exercises, `check` looks at your running cluster.

**1.** Make sure that `clicks` stays online the next time, and is as safe as `orders`.
`print(run_command(cluster, "topic reassign --help"))` lists the options that you can use.
"""

# %%
...  # your code

check("14.1", admin)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
run_command(cluster, "topic reassign clicks --min-replicas 3")
check("14.1", admin)
```

This is a reassignment that adds replicas and removes none. The command then also sets
`min.insync.replicas=2`.
</details>

**2.** The machine of broker 4 is going to be switched off for good. Prepare the cluster, so that no
partition is under-replicated afterwards.
"""

# %%
...  # your code

check("14.2", admin)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
run_command(cluster, "topic reassign --all --brokers 1,2,3 --min-replicas 3")
check("14.2", admin)
```

`--all` includes the internal topics, which are easy to forget. Now you can stop the broker, and
remove it from the cluster with `minikafka remove-broker 4`.
</details>
"""
