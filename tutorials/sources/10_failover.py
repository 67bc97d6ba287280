# %% [markdown]
"""
# 10. Failover: when a broker fails

> **What happens when a leader fails?**

![A cluster, with the brokers in orange](figures/10.svg)

**At the end of this chapter,** your rules replace a failed leader without losing an acknowledged
record. Then you kill two brokers of a running cluster, and find every such record again.

This chapter combines the previous two: the controller notices that a broker has failed, and
appoints new leaders. You write the rules that make this safe: six functions, which have 11 lines in
our solution. The checker of chapter 9 searches for a record that they lose. Kafka itself had some
of the mistakes that it finds. Allow two hours.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.labs.cluster_picture import cluster_figure
    from minikafka.tutorials.labs.cluster_view import look
    from minikafka.tutorials.support.classroom import (
        BLUE,
        GREEN,
        GREY,
        ORANGE,
        RED,
        BrokerCluster,
        live_picture,
    )
    from minikafka.tutorials.support.workshop import (
        begin_chapter,
        check,
        check_chapter,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import asyncio
import time

# %% [markdown]
"""
## How the controller replaces a leader

Each broker sends two heartbeats per second to the controller. If the controller receives none for
the **session timeout** (6 s, or 1.5 s in this chapter), or if the connection has been closed for a
second, it **fences** the broker: this broker must not lead any partition.

The controller removes a fenced broker from the in-sync replicas, unless it is the last one. Each
partition that it has led gets a new leader, and a new leader epoch. These decisions are records in
the metadata log, and each broker reads them a little later. A fenced broker may even be running,
and still consider itself the leader: it is a **zombie**.

## Your rules

Partitions hold no elections, and the controller does not see their logs. It relies on one
invariant, which the checker tests after each event:

> **Each replica that the controller considers in sync has all acknowledged records.**

The checker runs one partition on the brokers A, B and C, with `acks=all` and
`min.insync.replicas=2`. At first, A leads in epoch 0, and all are in sync. The controller never
fails, thanks to chapter 9. As there, rules that make no progress fail, too.

The next cell writes my_in_sync.py, with six naive functions. In a terminal, use
`minikafka tutorial start 10 --exercise` and `minikafka tutorial check 10`.
"""

# %%
begin_chapter(10)

# %% [markdown]
"""
These functions change nothing, and only return a decision. `me` is what one broker knows, which
may be out of date:

| field | meaning |
|---|---|
| `me.id` | its name, such as `"A"` |
| `me.log` | its list of records, each with `epoch` and `value` |
| `me.high_watermark` | how many records it knows to be acknowledged; 0 after a crash |
| `me.in_sync` | the set of in-sync replicas that it has last read, including the leader |
| `me.min_in_sync` | `min.insync.replicas` |
| `me.ends` | on a leader: a dictionary with the end of the log of each of the three brokers |
| `me.proposed` | on a leader: the set that it has asked the controller for (part 3) |
| `me.epoch_start` | on a leader: the end of its log at the moment when it became the leader |

The *end* of a log is the number of its records. A leader learns a follower's end from the offset
at which it fetches, and assumes 0 until then. So a record takes two fetches: one copies it, and the
next one confirms it. Each response also tells the follower the leader's high watermark.

## Part 1: what acks=all waits for, and who may lead

- **`next_high_watermark(me, replicas)`** returns how many records, from the start of the log, the
  leader can acknowledge. `replicas` is the set of those that may lead next, including the leader;
  for now it equals `me.in_sync`. If `me.in_sync` is smaller than `me.min_in_sync`, nothing new may
  be acknowledged. The checker keeps the highest result, so 0 means "nothing new".
- **`choose_leader(in_sync, alive)`** runs on the controller when the partition needs a leader.
  Both arguments are sets of names, and `alive` has the brokers that are not fenced. It returns a
  name, or `None` to wait until another broker is back.

The naive leader waits for a majority, which was right in chapter 9. Why is it wrong here?
"""

# %%
check_chapter(10)

# %% [markdown]
'''
<!-- exercise: 10.1 -->

<details><summary>Solution</summary>

```py
def next_high_watermark(me: Replica, replicas: set[str]) -> int:
    """Return how many records this leader can acknowledge; 0 if none."""
    if len(me.in_sync) < me.min_in_sync:
        return 0
    return min(me.ends[each] for each in replicas)


def choose_leader(in_sync: set[str], alive: set[str]) -> str | None:
    """Return the next leader, or None if the partition has to wait."""
    return min(in_sync & alive, default=None)
```

Raft can commit with a majority because its election compares the logs. The controller compares
nothing, so each replica that it may choose needs every record. If none of them is alive, it has to
choose between waiting and losing records. The latter is an *unclean leader election*.

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("next_high_watermark", "choose_leader")
```
</details>

## Part 2: where to truncate

Before a follower fetches from a new leader, it has to delete the records that this leader lacks.
**`truncation_point(me, leader_log)`** returns how many of its records it keeps. Either log can be
the longer one. Here you see the leader's whole log; a real follower asks where its epochs end, as
in chapter 8. A producer may have sent the same value to both leaders.

The naive follower keeps what it knows to be acknowledged, and plans to fetch the rest again. That
sounds safe, and Kafka did it until version 0.11.
'''

# %%
check_chapter(10)

# %% [markdown]
'''
<!-- exercise: 10.2 -->

<details><summary>Solution</summary>

```py
def truncation_point(me: Replica, leader_log: list[Record]) -> int:
    """Return how many of its records this follower keeps under a new leader."""
    end = min(len(me.log), len(leader_log))
    while end > 0 and me.log[end - 1].epoch != leader_log[end - 1].epoch:
        end -= 1
    return end
```

A follower learns the high watermark later than the leader, so records above its own may be
acknowledged. If it deletes them and then has to lead, they are lost. Kafka put leader epochs into
its logs to correct this (KIP-101). Its first rule only asked where the follower's last epoch ends
on the leader. That keeps a record of an epoch that the leader has never seen, and KIP-279 corrected
it: a follower keeps only what is the same in both logs.

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("truncation_point")
```
</details>

## Part 3: while the in-sync replicas change

A leader wants to drop a slow follower, and to take back one that has caught up. It cannot decide
that alone, because the controller chooses the next leader from its own list. So a change takes
three steps, and records keep arriving between them:

1. The leader sends a **proposal**. `me.proposed` is now the whole set that it wants.
2. The controller accepts the proposal, or refuses it, or never gets it.
3. The leader reads a change in the metadata log. `me.in_sync` is current again, and `me.proposed`
   is empty.

**`waits_for(me)`** returns the set that `next_high_watermark` gets as `replicas` from now on. The
naive leader assumes that its proposal is accepted.
'''

# %%
check_chapter(10)

# %% [markdown]
'''
<!-- exercise: 10.3 -->

<details><summary>Solution</summary>

```py
def waits_for(me: Replica) -> set[str]:
    """Return the replicas for which this leader's high watermark waits."""
    return me.in_sync | me.proposed
```

Between steps 1 and 3, the controller may have either set, so the leader waits for both. A follower
that joins counts at once, and one that leaves counts until the end. Kafka calls this the *maximal
ISR* (KIP-497). It also disarms a zombie, which waits for a follower that never fetches again.

Here it is also safe to count a joining follower towards `min.insync.replicas`, because it has the
records. Kafka does not, because its controller relies on the high watermark standing still while
its own list is too short (see "eligible leader replicas" below).

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("waits_for")
```
</details>

## Part 4: outdated proposals

Now a proposal can arrive after the controller has made other decisions.
**`may_change(current, proposal)`** runs on the controller, and returns whether it accepts one.
`current` is the partition in the metadata log. `proposal` is the partition as its sender had last
read it, but with the set that it wants in `in_sync`. Both have these fields:

| field | meaning |
|---|---|
| `leader` | the name of the leader, or `None` |
| `leader_epoch` | the number of this leadership, as in the records |
| `partition_epoch` | the version of this entry in the metadata log |
| `in_sync` | a set of names |

Begin with the weakest test that refuses the proposal in the story, and check again.
'''

# %%
check_chapter(10)

# %% [markdown]
'''
<!-- exercise: 10.4 -->

<details><summary>Solution</summary>

```py
def may_change(current: Partition, proposal: Partition) -> bool:
    """Return whether the controller accepts the proposed in-sync replicas."""
    return proposal.partition_epoch == current.partition_epoch
```

Even the current leader's proposal can be outdated, if the controller has fenced a follower since.
So a proposal applies only to the exact state for which it was made: it is a *compare-and-set*.

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("may_change")
```
</details>

## Part 5: who may join

So far, a leader has only proposed followers that had its whole log. While producers keep writing,
this may never happen. **`may_join(me, end)`** runs on the leader, and returns whether a follower
with `end` records has enough to be proposed. Demand all that the invariant needs, and no more.
'''

# %%
check_chapter(10)

# %% [markdown]
'''
<!-- exercise: 10.5 -->

<details><summary>Solution</summary>

```py
def may_join(me: Replica, end: int) -> bool:
    """Return whether this leader proposes a follower that has `end` records."""
    return end >= max(me.high_watermark, me.epoch_start)
```

The high watermark alone is not enough. A new leader starts with the stale one that it had as a
follower, and the old leader may have acknowledged any record that the new one had by then.

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("may_join")
```
</details>

With all five parts, your rules keep the invariant:
'''

# %%
check_chapter(10)

# %% [markdown]
"""
## The same rules in the full broker

| your function | in minikafka |
|---|---|
| `next_high_watermark` | `broker/replica/in_sync.py::InSync.next_high_watermark` |
| `choose_leader` | `broker/controller/partitions.py::_elect` |
| `truncation_point` | `broker/replica/following.py::diverging_offset` |
| `waits_for` | `broker/replica/in_sync.py::InSync.maximal_isr` |
| `may_change` | `broker/controller/isr.py::_check` |
| `may_join` | `broker/replica/in_sync.py::InSync.propose_expansion` |

Put your file beside the leader's three rules. *ISR* is short for in-sync replicas:
"""

# %%
from inspect import getsource

from minikafka.broker.replica.in_sync import InSync

for rule in (InSync.next_high_watermark, InSync.maximal_isr.fget, InSync.propose_expansion):
    print(getsource(rule))

# %% [markdown]
"""
The full broker also waits for a follower that is about to join, so that the high watermark does not
run away from it.

## A real cluster

What if the old leader is still running, but cannot reach the other brokers?

- With `acks=all`, it waits for its followers. They now fetch from the new leader, and the old one
  cannot remove them from the list without the controller. So it does not acknowledge any record.
- With `acks=1`, it acknowledges records until its *lease* ends, the right to lead (only in
  minikafka). These records are lost when it follows the new leader. Each answered heartbeat renews
  the lease for one session timeout. Without a controller, a leader goes on while its in-sync
  followers and a majority of the voters still fetch from it. This leader is cut off from them, so
  it stops after the session timeout.

This cluster has a topic with three partitions, three replicas and `min.insync.replicas=2`:
"""

# %%
from minikafka import Cluster, NewTopic
from minikafka.sync import AdminClient
from minikafka.sync import Cluster as BlockingCluster

if earlier := globals().get("brokers"):  # from an earlier run of this cell
    earlier.close()
brokers = BrokerCluster("-c", "broker.session.timeout.ms=1500")
with AdminClient(bootstrap_servers=brokers.bootstrap_servers) as admin:
    admin.create_topics([NewTopic("orders", 3, 3, {"min.insync.replicas": "2"})])

view = BlockingCluster(bootstrap_servers=brokers.bootstrap_servers)
view.start()
sent = 0  # records written to the topic so far
is_finished = False  # whether the experiment below has run to its end


def controller():
    view.refresh()
    return next((each.id for each in view.brokers if each.is_controller), None)


def leaders():
    view.refresh()
    return [each.leader for each in view.topics["orders"].partitions]


print("controller:", controller(), " leaders of orders-0, -1, -2:", leaders())
live_picture(brokers, "orders")

# %% [markdown]
"""
When you run the cell, it prints an address. Open it beside the notebook. The web UI's
[live picture](../docs/ui.md#live-picture) shows the replicas of `orders-0` and its high watermark.
While the next cell runs, watch the high watermark stop when a broker is killed, and move on when
the controller has fenced this broker.

## Kill a leader, then the controller

A producer writes to all three partitions, with idempotence and `acks=all`, and we store the time of
each acknowledgement. First we kill a broker that leads a partition. When it is back and in sync, we
kill the controller.
"""

# %%
brokers.recover()  # an interrupted run of this cell may have left a broker dead
producer = confluent_kafka.Producer(
    {
        "bootstrap.servers": brokers.bootstrap_servers,
        "enable.idempotence": True,
        "linger.ms": 5,
        "log_level": 0,  # do not log the failures
    }
)
acknowledged = []  # (time, partition, value)
marks, started, first, is_finished = [], time.monotonic(), sent, False


def on_delivery(error, message):
    if error is None:
        moment = time.monotonic() - started
        acknowledged.append((moment, message.partition(), int(message.value())))


async def write_until(condition, timeout_s=20.0):
    """Write until the condition is true, and for one more second."""
    global sent
    began, since = time.monotonic(), None
    while since is None or time.monotonic() - since < 1:
        producer.produce("orders", b"%d" % sent, partition=sent % 3, on_delivery=on_delivery)
        sent += 1
        producer.poll(0.005)
        await asyncio.sleep(0)  # Jupyter can interrupt this cell only at an await
        if since is None and (condition() or time.monotonic() - began > timeout_s):
            since = time.monotonic()


def all_in_sync():
    view.refresh()
    return all(len(each.in_sync_replicas) == 3 for each in view.topics["orders"].partitions)


def all_partitions_continue():
    """Return whether each partition has acknowledged a record sent after the last kill."""
    return len({index for _, index, value in acknowledged if value >= sent_at_kill}) == 3


pictures = []


async def draw(step):
    """Store what the cluster looks like now."""
    async with Cluster(bootstrap_servers=brokers.bootstrap_servers) as cluster:
        pictures.append(await look(cluster, step, brokers.brokers))


def kill(node_id, role):
    global sent_at_kill
    sent_at_kill = sent
    marks.append((time.monotonic() - started, f"{role} ({node_id}) is killed"))
    brokers.brokers[node_id].kill()
    return node_id


def restart(node_id):
    brokers.brokers[node_id].launch()
    marks.append((time.monotonic() - started, f"{node_id} restarts"))


sent_at_kill = sent
await write_until(lambda: all_partitions_continue() and all_in_sync())
await draw("before the failures")
candidates = [each for each in [*leaders(), *brokers.brokers] if each != controller()]
victim = kill(candidates[0], "a leader")
await write_until(all_partitions_continue)
await draw(f"broker {victim} is dead, and the other replicas lead its partitions")
restart(victim)
await write_until(all_in_sync)
victim = kill(controller(), "the controller")
await write_until(all_partitions_continue)
restart(victim)
brokers.brokers[victim].wait_until_ready()
print("not delivered:", producer.flush(15), " controller now:", controller())
is_finished = True

# %% [markdown]
"""
This is the cluster before and after the first failure. A dark bar is a leader, a light bar a
follower in sync, and a hatched bar a replica that is not in sync. The number is the end of its log,
and each small square is a segment (chapter 2):
"""

# %%
cluster_figure(pictures)

# %% [markdown]
"""
`minikafka lab cluster` draws the same picture of a longer experiment. And these are the
acknowledgements that the producer received:
"""

# %%
figure, axes = plt.subplots(figsize=(10, 3.4))
for partition, color, width in zip(range(3), (BLUE, ORANGE, GREEN), (8, 4, 1.5), strict=True):
    moments = [moment for moment, index, _ in acknowledged if index == partition]
    numbers = range(1, len(moments) + 1)
    axes.plot(moments, numbers, color=color, linewidth=width, label=f"orders-{partition}")
top = axes.get_ylim()[1]
for moment, text in marks:
    axes.axvline(moment, color=RED if "killed" in text else GREY, linestyle=":")
    axes.text(moment, top * 1.03, text, fontsize=8, color=GREY)
axes.set(xlabel="seconds", ylabel="acknowledged records")
axes.grid(alpha=0.3)
axes.legend(fontsize=8, loc="lower right")
axes.margins(x=0)

# %% [markdown]
"""
**A leader is killed.** *All* partitions stop acknowledging records for a short time. One of them
has no leader. The other two have a leader, but wait for the killed follower, which is still in
their lists of in-sync replicas. When the controller has fenced the broker, the first partition gets
a new leader, and the others get shorter lists. Then all waiting records are acknowledged at once
(the jumps). The partition with the new leader can be the last, because the producer first has to
find this leader.

**The controller is killed.** The voters first have to elect a new controller (chapter 9). It does
not know when the brokers sent their last heartbeats, so it gives the killed one another second
before it fences it. Then the partitions continue as before.

## Failover of a group coordinator

A group coordinator (chapter 7) can fail, too. It stores the members and the committed offsets in a
partition of `__consumer_offsets` (chapter 7), which has replicas like any other partition. *The
leader of this partition is the group coordinator.* When it fails, the partition gets a new leader,
which reads the records and continues. The clients ask a broker for the new coordinator.

## Was an acknowledged record lost?

Read all records and compare them with the acknowledgements:
"""

# %%
assert is_finished, "first run the cell that kills the brokers to its end"
consumer = confluent_kafka.Consumer(
    {
        "bootstrap.servers": brokers.bootstrap_servers,
        "group.id": "unused",
        "enable.auto.commit": False,
        "log_level": 0,
    }
)
partitions = [confluent_kafka.TopicPartition("orders", index, 0) for index in range(3)]
consumer.assign(partitions)
end = sum(consumer.get_watermark_offsets(each, timeout=10)[1] for each in partitions)
found, deadline = [], time.monotonic() + 30
while len(found) < end and time.monotonic() < deadline:
    message = consumer.poll(0.2)
    if message is not None and message.error() is None:
        found.append((message.partition(), int(message.value())))
consumer.close()

found = [(index, value) for index, value in found if value >= first]
promised = {(index, value) for _, index, value in acknowledged}
print(f"{sent - first:,} sent, {len(promised):,} acknowledged, {len(found):,} read")
print("acknowledged, but lost:", len(promised - set(found)))
print("duplicates:            ", len(found) - len(set(found)))
for partition in range(3):
    values = [value for index, value in found if index == partition]
    print(f"orders-{partition} is in order:  {values == sorted(values)}")

# %% [markdown]
"""
Why does an acknowledged record survive the failure of any one broker? Try to explain it before you
read on.

1. **Acknowledgement.** The leader acknowledges a record when all in-sync replicas have flushed it
   to disk. This topic requires at least two of them (chapter 8).
2. **New leader.** Only an in-sync replica can become the leader, and each of them has the record. A
   replica must have all records below the high watermark, and all from before the leader's epoch,
   before it is added to the list again. The leader waits for it from its proposal on.
3. **One decision.** The list of in-sync replicas is in the metadata log. Only the controller
   changes it, and only with a majority of the voters. A new controller has all earlier decisions
   (chapter 9).
4. **The old leader returns.** It deletes the records that the new leader does not have. With
   `acks=all`, none of them was acknowledged (chapter 8).
5. **No duplicates.** The producer sends unacknowledged batches again. Their sequence numbers are
   stored in the log, so the new leader recognises them (chapter 5).

Chapter 8 lists the cases in which a failure can lose records, such as `acks=1`,
`min.insync.replicas=1` and unclean leader elections.

**Try it in your browser:** run `minikafka cluster --ui`, and kill a leader in a partition's
[live picture](../docs/ui.md#live-picture). If you build the documentation site, it simulates
[a failover](../docs/browser.md#failover) and
[what `acks=1` loses](../docs/browser.md#lost-records).

## What to remember

- The controller fences a broker that sends no heartbeats, and appoints an in-sync replica as the
  new leader.
- Each replica that the controller may appoint has all acknowledged records. A leader that does not
  know the controller's decision yet assumes both outcomes.
- When the controller fails, a majority first elects a new one. Then it replaces the leaders.
- The leader of a partition of `__consumer_offsets` is the group coordinator, so its failover works
  in the same way.

## In Apache Kafka

- **A failover takes longer.** Brokers send a heartbeat every 2 s, and the controller fences one
  after 9 s (`broker.session.timeout.ms`), not earlier if its connection closes. A broker that is
  shut down normally hands over its partitions first.
- **Leaders have no lease.** A broker that cannot reach the controller continues to lead. If it was
  replaced, it acknowledges records with `acks=1` for as long as producers send them, and these are
  lost. Without a majority of controllers, partitions whose in-sync replicas all run keep working,
  but no leader can be replaced.
- **The record is copied, not flushed.** Step 1 of the argument holds with the page cache in place
  of the disk. This is enough as long as one in-sync replica keeps running.
- **Eligible leader replicas.** With fewer than `min.insync.replicas` in sync, the high watermark
  stops. So a replica that drops out at this point still has all acknowledged records. Kafka
  remembers it, and can elect it if no replica is in sync (KIP-966). So Kafka also removes the last
  in-sync replica when it fails, and the list can be empty.
- **Leaders move back.** Every five minutes, the controller returns each partition to its first
  replica, the *preferred leader*, if that is in sync. This spreads the load again.

## Exercises

**1.** How long did each partition acknowledge no records? Complete the function.
"""


# %%
def longest_pause(moments):
    """Return the longest time between two successive moments."""
    ...  # your code


check("10.1", longest_pause)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def longest_pause(moments):
    return max(after - before for before, after in zip(moments, moments[1:]))


check("10.1", longest_pause)
for partition in range(3):
    moments = [moment for moment, index, _ in acknowledged if index == partition]
    print(f"orders-{partition}: {longest_pause(moments):.1f} s")
```

First the controller has to notice the failure: after the connection has been closed for a second,
or after the session timeout. Its decision reaches the brokers within milliseconds. Then the
producer has to find the new leader. When the controller fails, an election comes first, which can
take two seconds.
</details>

**2.** Two of the three brokers fail. What still works after half a minute? Write `True` or
`False` for each line.
"""

# %%
still_works = {
    "create a topic": ...,
    "write with acks=all": ...,
    "choose new leaders": ...,
}

check("10.2", still_works)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
still_works = dict.fromkeys(still_works, False)
check("10.2", still_works)
```

One voter is not a majority, so the cluster has no controller. It cannot create topics, appoint
leaders or change the in-sync replicas. The remaining broker waits for replicas that are in its
lists, and does not acknowledge records with `acks=all`. Soon it notices that it has no controller,
and stops leading partitions, which a Kafka broker would not do. No acknowledged record is lost:
when a second broker returns, the cluster continues.
</details>

**3.** A leads, and A, B and C are in sync. A producer writes `apples` with `acks=all`. After the
response, A loses its connections to B, C and the controller, but producers still reach it. At once,
they send it `figs` with `acks=1` and `plums` with `acks=all`. The controller appoints B, and later
A returns as a follower. A producer repeats each record until it is acknowledged. Which records does
A acknowledge? Which ones are in the log at the end?
"""

# %%
acknowledged_by_a = ...  # your answer, such as {"apples", "figs", "plums"}
in_the_log = ...

check("10.3", (acknowledged_by_a, in_the_log))

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
acknowledged_by_a = {"apples", "figs"}
in_the_log = {"apples", "plums"}

check("10.3", (acknowledged_by_a, in_the_log))
```

A is a zombie. It acknowledges the figs alone, so their producer never repeats them. For the plums
it waits for B and C, which it cannot remove without the controller, so their producer tries again
with B. When A returns, it deletes both records, and copies the plums from B. The figs were
acknowledged and are lost: that is the risk of `acks=1`.
</details>
"""
