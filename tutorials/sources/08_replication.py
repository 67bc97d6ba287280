# %% [markdown]
"""
# 8. Replication: in-sync replicas and the high watermark

> **How does a record survive the loss of its broker?**

![A cluster, with the followers in orange](figures/08.svg)

**At the end of this chapter,** two of your brokers keep the same log. You kill one under load, the
other replaces it, and no acknowledged record is lost.

Until now, each record was stored on one machine. If its disk fails, the records are lost, even if
they were flushed. Therefore Kafka stores copies on several brokers, which form a
[cluster](../docs/glossary.md#cluster). Your broker first learns to copy another one.
Then you watch it lose records in three ways, and you prevent each of them as Kafka does.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import (
        BLUE,
        GREEN,
        GREY,
        ORANGE,
        RED,
        BrokerCluster,
        live_picture,
    )
    from minikafka.tutorials.support.pictures import show_epochs, show_sequence
    from minikafka.tutorials.support.workshop import (
        MyBroker,
        begin_chapter,
        check,
        check_chapter,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import time

# %% [markdown]
"""
## Leader and followers

Each partition has several [replicas](../docs/glossary.md#replication), which are copies of its log
on different brokers. One replica is the **leader**: producers write to it, and it assigns the
offsets. The other replicas are **followers**. They fetch the records from the leader, as consumers
do, and append them to their own logs. A follower always continues at the end of its own log:
"""

# %%
show_sequence(
    ["follower", "leader"],
    [
        (0, 1, "Metadata: which topics are there?"),
        (1, 0, "orders, with the partitions 0 and 1"),
        (0, 1, "Fetch orders-0 from offset 0"),
        (1, 0, "records 0 to 4"),
        (0, 0, "appends them"),
        (0, 1, "Fetch orders-0 from offset 5"),
        (1, 1, "waits for new records"),
    ],
)

# %% [markdown]
"""
The follower flushes the records to its disk *before* it sends the next request. So when it requests
offset 5, the leader knows that the records 0 to 4 are on the follower's disk.

## Your broker: a follower

Your broker already answers Metadata and Fetch, so a follower can copy it.
"""

# %%
begin_chapter(8)

# %% [markdown]
'''
You choose the roles when you start the brokers. A follower is known by its port. The first command
starts a leader, and names the follower that may replace it. The second starts this follower. The
third starts it again as the next leader:

```sh
python my_broker.py 9092 --in-sync 9093
python my_broker.py 9093 --follow 127.0.0.1:9092
python my_broker.py 9093 --epoch 1
```

The follower's thread is given. It asks the leader for its partitions, fetches from the end of each
log, and passes what arrives to your function. A follower refuses producers and consumers with
`NOT_LEADER`, and its Metadata response sends them to the leader.

### Your turn: copy

```py
def copy_batches(log: Log, entries: bytes) -> None:
    """Add the entries that the leader has sent to a log. The last one may be cut off."""
    ...
```

`entries` are bytes from the leader's `Log.read`. Afterwards, both files must be the same.

<details><summary>Solution</summary>

```py
def copy_batches(log: Log, entries: bytes) -> None:
    """Add the entries that the leader has sent to a log. The last one may be cut off."""
    for _, batch in read_entries(BytesIO(entries)):
        log.append(batch)
```

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("copy_batches")
```
</details>

This chapter has four steps. After each one, the check gets further. For now, only the line
"A follower copies the log" has to be "ok". The story after it is about the next step:
'''

# %%
check_chapter(8, must_pass=1)

# %% [markdown]
"""
## The lost plums

Your follower copies, and yet the check loses a record. Watch this with real clients. The next cell
starts a leader and a follower, and writes three records. It kills the follower, writes `plums` with
`acks=all`, and lets a consumer read. Then the leader fails, too, and the follower replaces it:
"""


# %%
def write(broker, value, acks="all", timeout_ms=20_000):
    """Write a record, and return whether it is acknowledged."""
    options = {"acks": acks, "request.timeout.ms": timeout_ms, "retries": 0, "log_level": 0}
    producer = confluent_kafka.Producer({"bootstrap.servers": broker.bootstrap_servers, **options})
    reports = []
    producer.produce("orders", value, partition=0, on_delivery=lambda *each: reports.append(each))
    producer.flush(30)
    return any(error is None for error, _ in reports)


def read(broker):
    """Return the records that a consumer gets."""
    options = {"group.id": "unused", "enable.auto.commit": False, "log_level": 0}
    consumer = confluent_kafka.Consumer({"bootstrap.servers": broker.bootstrap_servers, **options})
    partition = confluent_kafka.TopicPartition("orders", 0, 0)
    _, end = consumer.get_watermark_offsets(partition, timeout=20)
    consumer.assign([partition])
    values = [record.value().decode() for record in consumer.consume(end, timeout=20)]
    consumer.close()
    return values


def start_both():
    """Return a leader and a follower that both have three records."""
    follower = MyBroker()
    leader = MyBroker("--in-sync", follower.port)
    follower.restart("--follow", leader.bootstrap_servers)
    for value in ("apples", "figs", "pears"):
        write(leader, value)
    copy = follower.data_dir / "orders-0" / "00000000000000000000.log"
    deadline = time.monotonic() + 20
    while not (copy.exists() and b"pears" in copy.read_bytes() and "pears" in read(leader)):
        assert time.monotonic() < deadline, "the follower does not copy; see check_chapter(8)"
        time.sleep(0.05)
    return leader, follower


def lose_the_leader():
    leader, follower = start_both()
    follower.kill()
    is_acknowledged = write(leader, "plums", timeout_ms=500)
    print("plums acknowledged:", is_acknowledged)
    print("a consumer reads:  ", read(leader))
    leader.kill()
    follower.restart("--epoch", 1)
    if not is_acknowledged:
        print("sent again, acknowledged:", write(follower, "plums"))
    print("the new leader has:", read(follower))
    follower.kill()


lose_the_leader()

# %% [markdown]
"""
The plums are lost, and two programs were deceived. A consumer has processed an order that no longer
exists. And the producer got an acknowledgement, so it will never send the plums again.

## The high watermark

The replicas that may become the leader are the [in-sync replicas](../docs/glossary.md#replication)
(ISR): the leader and the followers that keep up with it. A record is safe when *all* of them have
it, because any of them may be the next leader. The offset up to which this is true is the
[high watermark](../docs/glossary.md#log). In this example, follower 3 has stopped:
"""

# %%
ends = {1: 9, 2: 7, 3: 4}  # the end offset of each replica's log


def draw(axes, in_sync):
    high_watermark = min(ends[replica] for replica in in_sync)
    for replica, end in ends.items():
        for offset in range(end):
            color = GREEN if offset < high_watermark else ORANGE
            axes.barh(replica, 0.9, left=offset, color=color if replica in in_sync else GREY)
    axes.axvline(high_watermark - 0.05, color=RED)
    axes.set_title(f"in sync: {in_sync}, high watermark: {high_watermark}", fontsize=10)
    axes.set_yticks([1, 2, 3], ["1, leader", "2, follower", "3, follower"])
    axes.set(xticks=range(10), xlabel="offset")
    axes.invert_yaxis()
    axes.spines[["right", "top"]].set_visible(False)


figure, (left, right) = plt.subplots(1, 2, figsize=(10, 2), layout="constrained")
draw(left, [1, 2, 3])
draw(right, [1, 2])

# %% [markdown]
'''
On the left, follower 3 is in sync, so the high watermark is 4. On the right, it has lost the right
to become the leader (grey), and the high watermark rises to 7. Consumers only get the green
records.

### Your turn: the high watermark

```py
def high_watermark(log: Log) -> int:
    """Return the offset below which this leader and all in-sync followers have the records."""
    ...
```

`read_logs` already gives consumers only the records below it, but so far it returns the end of the
log. `in_sync` is the list of the in-sync followers, and may be empty. The dictionary
`log.follower_ends` has the offset from which each follower has fetched last. It lacks followers
that have not fetched yet, and can have some that are not in sync.

<details><summary>Solution</summary>

```py
def high_watermark(log: Log) -> int:
    """Return the offset below which this leader and all in-sync followers have the records."""
    return min([log.next_offset, *(log.follower_ends.get(each, 0) for each in in_sync)])
```

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("high_watermark")
```
</details>
'''

# %%
check_chapter(8, must_pass=3)
print()
lose_the_leader()

# %% [markdown]
'''
The consumer no longer sees the plums. But they are still acknowledged, and still lost.

### Your turn: acks=all

`store` calls this function when a producer asks for `acks=all`, and so far it returns `True` at
once:

```py
def wait_for_replicas(log: Log, offset: int, timeout_ms: int) -> bool:
    """Wait until all in-sync replicas have the batch at this offset; False after the timeout."""
    ...
```

The leader calls `changed.notify_all()` whenever a follower has got further. If you return `False`,
the producer gets the error `TIMED_OUT`: the record may or may not survive, so it has to try again.

<details><summary>Solution</summary>

```py
def wait_for_replicas(log: Log, offset: int, timeout_ms: int) -> bool:
    """Wait until all in-sync replicas have the batch at this offset; False after the timeout."""
    return changed.wait_for(lambda: high_watermark(log) > offset, timeout_ms / 1000)
```

This puts the solution into your file, and keeps a copy of the file:

```python
use_solution("wait_for_replicas")
```
</details>
'''

# %%
check_chapter(8, must_pass=5)
print()
lose_the_leader()

# %% [markdown]
"""
You have saved the plums. The leader did not acknowledge them, so the producer sent them to the new
leader. This is the most important sentence of these chapters: **an acknowledged record survives
because it is acknowledged only when every replica that can become the leader has it.**

The check stops at `end_of_epoch`, which belongs to the last step.

## Truncation

One loss is left. The old leader still has the plums at offset 3, and the new leader does not. What
happens when the old one returns as a follower?
"""


# %%
def let_the_old_leader_return():
    old, new = start_both()
    new.kill()
    write(old, "plums", acks=1)
    old.kill()
    new.restart("--epoch", 1, "--in-sync", old.port)
    old.restart("--follow", new.bootstrap_servers)
    print("melons and dates acknowledged:", write(new, "melons"), write(new, "dates"))
    print("the new leader has:", read(new))
    new.kill()
    old.restart("--epoch", 2)
    print("its successor has: ", read(old))
    old.kill()


let_the_old_leader_return()

# %% [markdown]
"""
The melons were acknowledged with `acks=all`, and are lost. The old leader fetched from offset 4, so
it seemed to have them. Before a follower fetches, it has to delete the records that its leader does
not have. This is **truncation**.

Offsets do not show which records these are. But each new leader gets a higher number, the
[leader epoch](../docs/glossary.md#replication), and writes it into its batches (chapter 3). One
epoch has one leader, so two batches with the same offset and the same epoch are the same:
"""

# %%
from minikafka.broker.replica.epochs import LeaderEpochs

NEW = [(0, "apples"), (0, "figs"), (0, "pears"), (1, "melons"), (1, "dates")]
OLD = [(0, "apples"), (0, "figs"), (0, "pears"), (0, "plums")]

epochs = LeaderEpochs()  # the class that the full broker uses
for offset, (epoch, _) in enumerate(NEW):
    epochs.assign(epoch, offset)
last_epoch, _ = OLD[-1]
_, end = epochs.end_offset_for(last_epoch, len(NEW))
print(f"In the new leader's log, epoch {last_epoch} ends before offset {end}.")

figure, axes = plt.subplots(figsize=(8, 1.7))
for row, log in enumerate((OLD, NEW)):
    for offset, (epoch, record) in enumerate(log):
        color = RED if log is OLD and offset >= end else (GREY, BLUE)[epoch]
        axes.barh(row, 0.94, left=offset, color=color)
        text = f"{record}\nepoch {epoch}"
        axes.text(offset + 0.47, row, text, ha="center", va="center", color="white", size=8)
axes.set_yticks([0, 1], ["old leader", "new leader"])
axes.set_xticks([offset + 0.47 for offset in range(5)], range(5))
axes.set_xlabel("offset")
axes.spines[:].set_visible(False)

# %% [markdown]
"""
The old leader asks the new one where epoch 0 ends. The answer is 3, so it deletes its records from
offset 3 on (red). None of them was acknowledged with `acks=all`: the new leader was in sync and did
not have them, so they were above the high watermark.

If leaders fail in quick succession, the leader may have no record of the follower's last epoch. So
there are two epochs to tell apart. The **asked epoch** is that of the follower's last record. The
**found epoch** is the newest one in the leader's log that is not above it. The leader answers with
the found epoch and its end. Here are two such cases, with a box for each record:
"""

# %%
show_epochs({"A": ([0, 1], [0, 0, 2]), "B": ([0, 2], [1, 3])})

# %% [markdown]
'''
- In A, the asked epoch is 1, and the found epoch is 0. It ends at offset 2 in the leader's log, but
  at offset 1 in the follower's. The logs diverge at the earlier of these ends.
- In B, the asked epoch is 2, and the found epoch is 1, so the follower deletes its record of
  epoch 2. But it does not know yet whether the leader has epoch 0, and has to ask again.

### Your turn: truncate by leader epoch

`log.epochs` has the first offset of each epoch in a log. For the leader in A, it is
`{0: 0, 2: 2}`. The leader's side is a question about this dictionary:

```py
def end_of_epoch(log: Log, asked: int) -> Fields:
    """Find the log's newest epoch that is not above `asked`, and the offset at its end.

    Return them as `epoch` and `end`. If the log has no such epoch, they are -1 and 0.
    """
    ...
```

It returns `Fields(epoch=found, end=...)`. The end is the offset after the last record of the found
epoch.

```py
def truncate_to_leader(log: Log, ask_leader: Callable[[int], Fields]) -> None:
    """Delete the batches that the leader does not have, and no others.

    `ask_leader(asked)` returns the result of `end_of_epoch` for the leader's log.
    """
    ...
```

The follower calls this before it first fetches a log from a leader, and so far it does nothing.
The given `log.truncate(offset)` deletes the batches from an offset on, and updates `log.epochs`.
The log may be empty. Try your idea on paper with the cases A and B.

<details><summary>Solution</summary>

```py
def end_of_epoch(log: Log, asked: int) -> Fields:
    """Find the log's newest epoch that is not above `asked`, and the offset at its end.

    Return them as `epoch` and `end`. If the log has no such epoch, they are -1 and 0.
    """
    found = max((each for each in log.epochs if each <= asked), default=-1)
    later = [start for each, start in log.epochs.items() if each > asked]
    return Fields(epoch=found, end=min(later, default=log.next_offset))
```

```py
def truncate_to_leader(log: Log, ask_leader: Callable[[int], Fields]) -> None:
    """Delete the batches that the leader does not have, and no others.

    `ask_leader(asked)` returns the result of `end_of_epoch` for the leader's log.
    """
    while log.epochs:
        theirs = ask_leader(max(log.epochs))
        end = min(theirs.end, end_of_epoch(log, theirs.epoch).end)
        if end == log.next_offset:
            return
        log.truncate(end)
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("end_of_epoch", "truncate_to_leader")
```
</details>
'''

# %%
check_chapter(8, must_pass="all")
print()
let_the_old_leader_return()

# %% [markdown]
"""
Your broker is complete. It loses no acknowledged record when leaders fail under load.

## The full broker: who is in sync

Your leader waits for a failed follower until you start it again without `--in-sync`. The full
broker keeps this list itself. It removes a follower that fails or falls behind for too long, and
adds it again when it has caught up. It also chooses the next leader and its epoch, which you did by
hand. Chapter 9 explains how the brokers agree on all this. Choosing a replica that is not in sync
is called an **unclean leader election**. Kafka and minikafka only do this if you allow it.

In the source, `broker/replica/in_sync.py::InSync` has the rules for in-sync replicas and the high
watermark, and `broker/replica/fetcher.py` copies and truncates.
[Replication](../docs/replication.md) explains the details.

**Try it in your browser:** run `minikafka cluster --ui`, create a topic, and open a partition's
[live picture](../docs/ui.md#live-picture). Follow a record to three replicas. Then freeze a
follower, and watch it leave the in-sync replicas. If you build the documentation site, it has
[a simulation](../docs/browser.md#replication) of this.

### min.insync.replicas

If all followers fail one after the other, only the leader is in sync, and `acks=all` means a single
disk. `min.insync.replicas` prevents this. If fewer replicas are in sync, the leader rejects writes
with `acks=all`, and the high watermark does not rise.

With three replicas and `min.insync.replicas=2`, which is minikafka's default for such a topic, one
broker can fail, and producers wait for a few seconds at most. If a second one fails, producers
cannot write, but no acknowledged record is lost.

In a cluster of three, the last broker is then also without a majority (chapter 9). It cannot know
whether it was replaced, so after a few seconds it stops serving reads, too. In Kafka, it keeps
serving them for the partitions that it leads.
[Everyday problems](16_everyday_problems.ipynb#two-of-three-brokers-are-down) shows this failure.

## The cost of acks=all with three replicas

With `acks=all`, minikafka's leader waits until all in-sync replicas have flushed a record. How long
does this take? This cell starts a cluster of three minikafka brokers, and a topic with three
replicas. Then it writes 50 records one after the other, with each value of `acks`:
"""

# %%
from confluent_kafka.admin import AdminClient, NewTopic

if earlier := globals().get("cluster"):  # from an earlier run of this cell
    earlier.close()
cluster = BrokerCluster("-c", "broker.session.timeout.ms=1500")
admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0})
topic = NewTopic("orders", 1, 3, config={"min.insync.replicas": "2"})
admin.create_topics([topic])["orders"].result()


def new_producer(acks):
    return confluent_kafka.Producer(
        {
            "bootstrap.servers": cluster.bootstrap_servers,
            "acks": acks,
            "linger.ms": 0,  # send each record immediately
            "log_level": 0,
        }
    )


def write_one(producer):
    """Write a record, and return the time until it is acknowledged, in ms."""
    began = time.perf_counter()
    producer.produce("orders", b"x" * 100)
    producer.flush(20)
    return (time.perf_counter() - began) * 1000


producers = {acks: new_producer(acks) for acks in (0, 1, "all")}
times = {acks: [] for acks in producers}
for _ in range(51):
    for acks, producer in producers.items():
        times[acks].append(write_one(producer))
medians = {f"acks={acks}": sorted(each)[25] for acks, each in times.items()}

figure, axes = plt.subplots(figsize=(7, 1.8))
bars = axes.barh(list(medians), list(medians.values()), color=[GREY, BLUE, GREEN])
axes.bar_label(bars, fmt="{:.1f} ms", padding=4)
axes.set(xlabel="median time until the producer can continue (ms)")
axes.margins(x=0.15)

# %% [markdown]
"""
With `acks=0`, the producer does not wait for the broker at all. All three brokers share one
computer here. Between data centres, the distance would add more.

Does `acks=1` wait for the leader's disk, as your broker does? This cell makes each flush of the
three brokers take half a second longer:
"""

# %%
cluster.recover()  # an interrupted cell may have left a broker dead
with cluster.faults.slow_fsync(500):
    for acks in ("all", 1):
        print(f"acks={acks}: acknowledged after {write_one(producers[acks]):.0f} ms")

live_picture(cluster, "orders")

# %% [markdown]
"""
It does not. With `acks=1`, the leader responds as soon as the record is in its page cache, so even
a power failure can lose it. Only `acks=all` waits for the disks, and only in minikafka: Kafka does
not wait for them at all.

These are latencies of a single record. They hardly reduce the throughput, because a producer sends
further batches while it waits, and many records share each flush.

The second cost appears when a follower fails. Open the address that the cell above prints when you
run it: the web UI's [live picture](../docs/ui.md#live-picture) shows the three replicas and the
high watermark. The next cell writes with `acks=all`, and kills the broker of a follower after a
second:
"""


# %%
def partition():
    return admin.list_topics("orders", timeout=10).topics["orders"].partitions[0]


def wait_until_in_sync(count):
    deadline = time.monotonic() + 20
    while len(partition().isrs) != count and time.monotonic() < deadline:
        time.sleep(0.1)


cluster.recover()
wait_until_in_sync(3)
victim = next(broker for broker in partition().replicas if broker != partition().leader)
moments, latencies, killed_at, began = [], [], None, time.monotonic()
while killed_at is None or time.monotonic() - began < killed_at + 3:
    moments.append(time.monotonic() - began)
    latencies.append(write_one(producers["all"]))
    if killed_at is None and moments[-1] > 1:
        killed_at = time.monotonic() - began
        cluster.brokers[victim].kill()
print(f"longest wait: {max(latencies) / 1000:.1f} s, in sync now: {sorted(partition().isrs)}")
cluster.brokers[victim].launch()  # start it again

figure, axes = plt.subplots(figsize=(9, 2.4))
axes.semilogy(moments, latencies, ".", color=GREEN)
axes.axvline(killed_at, color=RED, linestyle=":")
axes.text(killed_at + 0.05, max(latencies) / 3, f"broker {victim} is killed", fontsize=8, color=RED)
axes.set(xlabel="time at which the record was sent (s)", ylabel="acknowledged after (ms)")
axes.spines[["right", "top"]].set_visible(False)

# %% [markdown]
"""
One record has to wait: after the kill, the follower is still in the list of in-sync replicas. Like
the members of a group, brokers send heartbeats and have a session timeout, here 1.5 s. The cluster
removes the follower after this time at the latest, and then the leader acknowledges the record. The
gap in the picture is this wait. Afterwards, the leader waits for one follower only.

## Which guarantees you have

With `acks=all`, an acknowledgement means: *the record was flushed to the disks of all in-sync
replicas, and there were at least `min.insync.replicas` of them.* (In Kafka, the record can still be
in the page cache of these brokers.) In these cases, records can be lost:

| case | what can happen |
|---|---|
| `acks=0` | any failure loses records, and the producer does not notice |
| `acks=1` | the leader fails before a follower has the record, or loses power before its flush |
| `min.insync.replicas=1` | the leader is the only in-sync replica, and its disk fails |
| unclean leader election | the new leader does not have all acknowledged records |
| the disks of all in-sync replicas fail | the records are lost |
| no response, or a timeout | the record may or may not be stored; send it again (chapter 5) |

## What to remember

- The leader receives the records, and the followers copy them. All in-sync replicas have the
  records below the high watermark.
- With `acks=all`, a record is acknowledged when it is below the high watermark. Only an in-sync
  replica can become the leader. Therefore no acknowledged record is lost.
- `acks=all` costs the time of the slowest in-sync replica, and a short interruption when a follower
  fails. `min.insync.replicas` is the number of copies that an acknowledged record has at least.
- Leader epochs show where two logs differ. An old leader deletes its records from there on.

## In Apache Kafka

- **Copies instead of `fsync`.** Leader and followers confirm a record that is in their page cache.
  So put the replicas on machines that do not lose power together, for example with `broker.rack`.
- **The defaults are not safe.** The replication factor and `min.insync.replicas` are both 1. The
  usual choice is 3 and 2, with `acks=all`. With too few in-sync replicas, producers get the error
  `NotEnoughReplicas`.
- **`min.insync.replicas` is capped at the replication factor.** With one replica and a minimum of
  2, Kafka acknowledges records that have a single copy. So set both values.
- **A slow follower stays in sync for 30 s** (`replica.lag.time.max.ms`), and `acks=all` waits for
  it for so long.
- **Replicas do not add throughput.** Producers write to the leader, and by default consumers read
  from it, too. More partitions spread the load.

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** A partition has three replicas, which are all in sync, and `min.insync.replicas=2`. The
leader has 12 records, follower 2 has 10, and follower 3 has 6. How many records can a consumer
read? Follower 3 fails and is removed from the list. How many are there now? Then follower 2 fails
and is removed, too. How many are there now?
"""

# %%
with_all = ...  # your answer
without_3 = ...
without_2_and_3 = ...

check("8.1", (with_all, without_3, without_2_and_3))

# %% [markdown]
"""
<details><summary>Solution</summary>

With two replicas in sync, both have the first ten records. When only the leader is left, there are
fewer in-sync replicas than `min.insync.replicas`, so the high watermark does not rise:

```python
with_all = 6
without_3 = 10
without_2_and_3 = 10

check("8.1", (with_all, without_3, without_2_and_3))
```
</details>

**2.** All three replicas are in sync, and `min.insync.replicas=2`. A producer sends a record to
the full broker. After 1 ms, it is in the page cache of the leader. After 2 ms, it is on the disk of
the leader, after 3 ms on that of follower 2, and after 10 ms on that of follower 3. When is it
acknowledged with `acks=1`, and when with `acks=all`? (Ignore the time that messages need.)
"""

# %%
acks_1_ms = ...  # your answer
acks_all_ms = ...

check("8.2", (acks_1_ms, acks_all_ms))

# %% [markdown]
"""
<details><summary>Solution</summary>

`acks=1` waits for no disk. `acks=all` waits for *all* in-sync replicas, not only for
`min.insync.replicas` of them:

```python
acks_1_ms = 1
acks_all_ms = 10

check("8.2", (acks_1_ms, acks_all_ms))
```
</details>

**3.** A partition has five replicas, and `min.insync.replicas=2`. The producers use `acks=all`, and
the controller runs on other machines. How many of the five brokers can be down while producers
still write? And how many of their disks can fail at the same moment, at any time, without the loss
of an acknowledged record?
"""

# %%
brokers_down = ...  # your answer
failed_disks = ...

check("8.3", (brokers_down, failed_disks))

# %% [markdown]
"""
<details><summary>Solution</summary>

The leader accepts records as long as two replicas are in sync. But a record that it acknowledges
then is on only two disks:

```python
brokers_down = 5 - 2
failed_disks = 2 - 1

check("8.3", (brokers_down, failed_disks))
```

So `min.insync.replicas` trades one number for the other. With 3, both would be two. More replicas
raise only the first number.
</details>
"""
