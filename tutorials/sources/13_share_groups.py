# %% [markdown]
"""
# 13. Share groups: more workers than partitions (optional)

> **What if a topic has too few partitions for your workers?**

![A cluster, with a share group in orange](figures/13.svg)

**At the end of this chapter,** twenty workers share one partition, and the record of a failed
worker goes to another one. No other chapter needs this one.

A shop writes a record for each e-mail that it has to send. The e-mails pile up, so you start twenty
workers. But the topic has only one partition. How can you have more workers than partitions? In
this chapter you try it with two kinds of group, and find out what the faster one costs.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    from minikafka.tutorials.support.classroom import BLUE, GREEN, GREY, RED, Broker
    from minikafka.tutorials.support.pictures import (
        Bar,
        show_offsets,
        show_timelines,
        show_window,
    )
    from minikafka.tutorials.support.workshop import check
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import asyncio
import time
import uuid
from collections import namedtuple

from minikafka import ConfigChange, ConfigResource, Consumer, KafkaError, NewTopic, ShareConsumer
from minikafka.sync import AdminClient, Producer

broker = Broker("-c", "group.share.min.record.lock.duration.ms=1000")  # allow short locks
servers = broker.bootstrap_servers
admin = AdminClient(bootstrap_servers=servers)
admin.start()

# %% [markdown]
"""
## The experiment

Each run gets a new topic with one partition, and a new group with the same name. Twenty workers
join the group, each with a consumer of its own. Then the records arrive. A worker takes one at a
time, and needs 0.05 s for it. Only the record at offset 5 is slow: its mail server hangs.
"""

# %%
Job = namedtuple("Job", "offset worker start_s end_s")
SLOW = 5


def new_queue(configs=None):
    """Create a topic, set the configs of the group with its name, and return the name."""
    name = f"mails-{uuid.uuid4().hex[:8]}"
    admin.create_topics([NewTopic(name, 1, 1)])
    if configs:
        changes = [ConfigChange(key, str(value)) for key, value in configs.items()]
        admin.incremental_alter_configs({ConfigResource.group(name): changes})
    return name


def send(name, count):
    with Producer(bootstrap_servers=servers) as producer:
        for number in range(count):
            producer.send(name, b"mail %d" % number)


async def experiment(kind, name, count=40, slow_s=1, **options):
    """Let twenty consumers of this class process records. Return the jobs as they finished."""
    options |= {"bootstrap_servers": servers, "group_id": name, "max_poll_records": 1}
    consumers, jobs = [kind(name, **options) for _ in range(20)], []

    async def work(worker):
        async with consumers[worker] as consumer:
            async for record in consumer:
                start_s = time.monotonic() - began_s
                await asyncio.sleep(slow_s if record.offset == SLOW else 0.05)
                jobs.append(Job(record.offset, worker, start_s, time.monotonic() - began_s))
                consumer.acknowledge(record)

    async with asyncio.TaskGroup() as tasks:
        workers = [tasks.create_task(work(number)) for number in range(20)]
        while not any(consumer.assignment() for consumer in consumers):
            await asyncio.sleep(0.01)
        send(name, count)
        began_s = time.monotonic()
        while len(jobs) < count:
            await asyncio.sleep(0.01)
        for each in workers:
            each.cancel()
    busy = {job.worker for job in jobs}
    print(f"{len(jobs)} records in {jobs[-1].end_s:.1f} s, by {len(busy)} of 20 workers")
    return jobs


# %% [markdown]
"""
## A consumer group

There are 40 records, and the slow one takes 1 s. Together, this is about 3 s of work. Before you
run the cell, predict: how long do twenty members of a consumer group need?
"""

# %%
in_consumer_group = await experiment(Consumer, new_queue(), group_protocol="consumer")

# %% [markdown]
"""
As long as a single one. A consumer group distributes partitions (chapter 7), so one member does
all the work, and nineteen watch. While it waits for the slow record, all later records wait, too.

Why can two members not read the same partition? The group stores its progress as *one number*, the
committed offset. A number can say "all records before 5 are finished". It cannot say "6 and 8 are
finished, ann is working on 5, and 7 has failed".

You could add partitions. But you have to choose their number in advance, and a slow record still
holds up the later ones in its partition.

## A share group

For a [share group](../docs/glossary.md#consumer), the broker keeps track of *each record*. So it
can give the next record to any member that asks for one. The experiment stays the same, with the
class `ShareConsumer`. Predict again: how long does it take now?
"""

# %%
in_share_group = await experiment(ShareConsumer, new_queue())


def color(job):
    return RED if job.offset == SLOW else BLUE


def bars(jobs):
    return [Bar(job.worker, job.start_s, job.end_s, color(job)) for job in jobs]


runs = {"consumer group": bars(in_consumer_group), "share group": bars(in_share_group)}
show_timelines(runs, "worker", rows=20)

# %% [markdown]
"""
Each bar is a record, and the red one is slow. In the share group, it occupies one worker, and the
others continue with the later records. Unless your computer is busy, they finish first, and the
whole run takes little more than the slow record.

## Locks and acknowledgements

Why do two members not get the same record? The leader of the partition **locks** a record for the
member that fetches it, and gives the others the next ones. The member then **acknowledges** the
record, in one of three ways:

| the member | because | the broker |
|---|---|---|
| **accepts** it | it is processed | notes that it is finished |
| **releases** it | another attempt may succeed | delivers it again, to any member |
| **rejects** it | no attempt will succeed | gives it up |

In the experiment, `acknowledge(record)` accepted each record. Now ann and ben take one record each,
and ann releases hers. Which record does ben get next?
"""


# %%
def member(name):
    return ShareConsumer(
        name,
        bootstrap_servers=servers,
        group_id=name,
        max_poll_records=1,
        acknowledgement_mode="explicit",
    )


async def take(who, consumer):
    record = await consumer.getone()
    print(f"{who} gets offset {record.offset}, delivery {record.delivery_count}")
    return record


name = new_queue()
send(name, 3)
async with member(name) as ann, member(name) as ben:
    hers = await take("ann", ann)
    his = await take("ben", ben)
    await ann.acknowledge(hers, "release")
    await ben.acknowledge(his, "accept")
    await take("ben", ben)

# %% [markdown]
"""
He gets offset 0 *after* offset 1: the broker delivers the oldest record that is neither finished
nor locked. Its **delivery count** tells ben that this is the second attempt.

### A worker hangs

If a member crashes, its connection closes, and the broker releases its records. But what if it only
hangs? A lock expires, by default after 30 s. Here it lasts for 1 s, and ann is too slow:
"""

# %%
name = new_queue({"share.record.lock.duration.ms": 1000})
send(name, 1)
async with member(name) as ann, member(name) as ben:
    hers = await take("ann", ann)
    await take("ben", ben)  # waits until ann's lock expires
    try:
        await ann.acknowledge(hers, "accept")
    except KafkaError as error:
        print("ann is too late:", type(error).__name__)

# %% [markdown]
"""
ann can no longer accept the record. But nothing stops her from sending the e-mail, and ben sends
it, too. So a share group delivers "at least once" (chapter 6). A member that needs more time can
**renew** its lock before it expires.

### A record that always fails

Suppose that the record at offset 0 has an invalid address, and ann releases it each time. Does she
ever get to offset 1?
"""

# %%
name = new_queue()
send(name, 2)
async with member(name) as ann:
    while (record := await take("ann", ann)).offset == 0:
        await ann.acknowledge(record, "release")

# %% [markdown]
"""
Yes. After five deliveries (`share.delivery.count.limit`), the broker gives the record up. It stays
in the log, but this group skips it. For a later look, the broker copies it to the group's
[dead letter topic](../docs/share-groups.md#dead-letters), which `ShareConsumer` has set up.

## The window

A state for each record needs memory, and a log can have billions of records. So the broker keeps
these states only in a **window**. It begins at the **start offset**, the oldest record that is not
finished. All records before it are finished, so one number is enough for them. Records after the
window are not delivered yet. With a window of five offsets, it could look like this:
"""

# %%
finished, later = ("finished", GREEN), ("has to\nwait", GREY)
states = [finished, ("locked\nfor ann", RED), finished, ("locked\nfor ben", BLUE), finished]
show_offsets([*states, finished, later], {"start offset": 1, "end of the window": 6})

# %% [markdown]
"""
What happens when ben accepts offset 3? Nothing moves: the start offset stays at ann's record, and
ben has nothing to do.

The real window has 2,000 offsets (`share.partition.max.record.locks`). We reduce it to 100, and
repeat the experiment with 200 records. The slow one, at offset 5, now takes 1.5 s. Predict the
highest offset that a worker can get before the slow record is finished.
"""

# %%
name = new_queue({"share.partition.max.record.locks": 100})
jobs = await experiment(ShareConsumer, name, count=200, slow_s=1.5)

slow = next(job for job in jobs if job.offset == SLOW)
highest = max(job.offset for job in jobs if job.start_s < slow.end_s)
print("highest offset before the slow record was finished:", highest)
show_window([Bar(job.offset, job.start_s, job.end_s, color(job)) for job in jobs], 100)

# %% [markdown]
"""
The window reaches from offset 5 to 104. When the other workers have finished these records, all
nineteen wait, although there are more records in the log. (On a very busy computer, they may not
get that far.) Then the slow record is accepted, the start offset jumps over all finished records,
and the work continues.

So one slow record holds up a share group, too, but only when the window is full. For jobs that take
very different times, use a larger window, or a separate topic for the slow ones.

In the source, `broker/share/window.py::Window` keeps these states. The broker also writes the start
offset and the acknowledgements to a log, the topic `__share_group_state`, so they survive a crash.

## The price: order

In which order did the first two experiments finish their records?
"""

# %%
for kind, jobs in {"consumer group": in_consumer_group, "share group": in_share_group}.items():
    offsets = [job.offset for job in jobs]
    print(f"{kind + ':':16}", *offsets[:8], "...", *offsets[-4:])

# %% [markdown]
"""
In the share group, later records have overtaken offset 5. A released record also comes back after
later ones. Keys do not help, because the broker does not look at them when it hands out records. If
offset 5 says "your order is confirmed" and offset 6 "your order is cancelled", the customer gets
them the wrong way round.

A share group also has no committed offset that could be part of a transaction. So it cannot process
records exactly once (chapter 12).

If you need the order of each key, stay with a consumer group. There, a `Worker` (chapter 11) can
process records with different keys at the same time, but only within the one member that has the
partition. If your jobs are independent, a `Worker` also runs on a share group. It renews the locks
of long jobs, and writes dead letters. Start this command up to 200 times, on any machines:

```sh
minikafka worker mail:send --topic mails --group mailer --share
```

## What to remember

- A consumer group distributes partitions. A share group distributes records, so it can have more
  busy members than partitions.
- A record is locked for one member, which accepts, releases or rejects it. If the lock expires, the
  record is delivered again, up to the delivery limit.
- The window begins at the oldest unfinished record. When it is full, all members wait for this one.
- A share group gives up the order of records, also of those with the same key.

[Share groups](../docs/share-groups.md) has the details and the limits.

You now know all parts of a broker, from a file to a cluster with transactions and share groups.
The last two chapters are about daily work: operating a cluster, and changing a schema.
[Which value to choose](choosing_values.md) lists the settings of all chapters with a
recommendation, and [From the small broker to the full one](../docs/small-to-full.md) leads from
each function of your broker into the source code of minikafka.

For your own program, one table says
[which kind of group to choose](../docs/worker.md#choosing-the-kind-of-group).

## In Apache Kafka

- **Share groups are new.** They are ready for production since Kafka 4.2 (KIP-932, "Queues for
  Kafka"). The Java class is `KafkaShareConsumer`, and not every other client has one.
- **The defaults are the same**: locks of 30 s, five deliveries, a window of 2,000 records, and up
  to 200 members.
- **Java's client does not set up a new group.** The group then starts at the end of the log, unless
  you set `share.auto.offset.reset` to `earliest`, and it has no dead letter topic. By default, that
  client also accepts records as soon as you ask for more.
- **A member gets whole batches** by default, even if they have more than `max.poll.records` or
  reach beyond the window. To spread slow jobs evenly, set `share.acquire.mode=record_limit`.

## Exercises

**1.** Which records can the broker deliver now? Complete the function. `finished` and `locked` are
sets of offsets, and the window has `size` offsets. The log begins at offset 0, and has more records
than the window.
"""


# %%
def deliverable(finished, locked, size):
    """Return a set of offsets: deliverable({0, 2}, {1}, 4) == {3, 4}."""
    ...  # your code


check("13.1", deliverable)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def deliverable(finished, locked, size):
    start_offset = 0
    while start_offset in finished:
        start_offset += 1
    return set(range(start_offset, start_offset + size)) - finished - locked


check("13.1", deliverable)
```

A released record is neither finished nor locked. So the broker delivers it again even if the window
is full. Otherwise, the window could never move again.
</details>

**2.** A share group works through a long backlog in one partition, with a window of 2,000 offsets.
One record takes 7 s. The other workers together process 500 records per second. For how many
seconds do they have nothing to do?
"""

# %%
idle_seconds = ...  # your answer

check("13.2", idle_seconds)

# %% [markdown]
"""
<details><summary>Solution</summary>

They finish the rest of the window in about 4 s, and then wait for the slow record:

```python
idle_seconds = 7 - 2000 / 500

check("13.2", idle_seconds)
```

More workers would only fill the window sooner. To keep them busy, it needs 500 × 7 = 3,500
offsets: records per second × seconds of the slowest record.
</details>

**3.** A share group with the default configs reads a topic with one partition. What can happen?
Write `True` or `False` for each line.
"""

# %%
can_happen = {
    "two workers process the same record at the same time": ...,
    "two records with the same key are processed at the same time": ...,
    "a record is delivered again after the broker has confirmed its acceptance": ...,
    "the group skips a record that no worker has processed successfully": ...,
}

check("13.3", can_happen)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
can_happen = dict(zip(can_happen, (True, True, False, True), strict=True))
check("13.3", can_happen)
```

A worker whose lock has expired may still be working when the next one gets the record. Keys play no
part in a delivery. The broker stores an acceptance before it confirms it. And after five
deliveries, it gives a record up, whatever the reason for the failures was.
</details>
"""
