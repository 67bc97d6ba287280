# %% [markdown]
"""
# 0. Use it

> **What is Kafka, and what is it good for?**

![Producers write to a topic in a broker, and consumers read it](figures/00.svg)

**Apache Kafka** is a system that stores streams of events, such as orders, payments or clicks, and
passes them from the programs that write them to the programs that read them. It appends each event
to a log on disk, and keeps copies on several machines. So readers can work at their own pace, and a
machine can fail without a loss. Its servers are called *brokers*. minikafka is a small broker in
Python that speaks Kafka's protocol.

Before you build a broker, use one. In this chapter you run a small shop on a Kafka-compatible
broker, and meet the words that every Kafka user needs: topic, partition, key, group and lag. It
takes about 15 minutes, and you need to know only Python.

You can read the chapter as it is. To run it, [copy the notebooks](README.md#run-the-notebooks) into
a folder of yours, and press Shift+Enter in each cell.

If your question is how to survive a burst of requests, or how large a pool of workers should be,
read this chapter and then [chapter 11](11_two_labs.ipynb), which measures both. If something
puzzles you at work, [Everyday problems](16_everyday_problems.ipynb) has the usual causes and cures.

A **broker** is the server in the middle. **Producers** send it **records**, which other systems
call messages or events. The broker stores them, and **consumers** read them. A **topic** is a named
collection of records, such as `orders` in the picture.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    from minikafka.tutorials.support.classroom import Broker, run_worker, wait_for_assignment
    from minikafka.tutorials.support.pictures import (
        show_hierarchy,
        show_keys,
        show_lag,
        show_members,
    )
    from minikafka.tutorials.support.workshop import check
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import time
from datetime import timedelta
from itertools import count

# %% [markdown]
"""
A **cluster** consists of several brokers. A topic is spread over them in **partitions**, each of
which is an ordered log of records. On disk, a partition is a row of files, its **segments**. This
picture shows them from the outside in, with the numbers of the records in each segment:
"""

# %%
show_hierarchy()

# %% [markdown]
"""
Other brokers can also keep copies of a partition (chapter 8). To see all this live, run
`minikafka cluster --ui` in a terminal, and open the address that it prints:

![The web UI: nodes, topics, partitions, segments and a group](../docs/pictures/ui-cluster.png)

One broker is enough for this chapter.

This cell starts a broker, and connects a producer to it. Each experiment gets a new topic, so you
can run a cell as often as you like.
"""

# %%
from minikafka import KafkaError, NewTopic, TopicPartition
from minikafka.sync import AdminClient, Consumer, Producer

if "producer" not in globals():  # a second run of this cell keeps the broker and its topics
    numbers = count(1)
    servers = Broker().bootstrap_servers  # the address of a new broker
    admin = AdminClient(bootstrap_servers=servers).start()
    producer = Producer(bootstrap_servers=servers).start()


def new_topic(partitions):
    name = f"orders{next(numbers)}"
    admin.create_topics([NewTopic(name, partitions)])
    return name


# %% [markdown]
"""
## Why a queue

The shop sends an e-mail for each order, and the mail server needs half a second for it. The shop
can send the e-mail while the customer waits. Or it can write a record, and leave the e-mail to
another program:
"""


# %%
def send_mail(order):
    time.sleep(0.5)


orders = [b"apples", b"figs", b"pears"]

began = time.monotonic()
for order in orders:
    send_mail(order)
print(f"with e-mails, the shop needs {time.monotonic() - began:.2f} s")

mail_topic = new_topic(partitions=1)
began = time.monotonic()
for order in orders:
    producer.send_and_wait(mail_topic, order)  # returns when the broker has stored the record
print(f"with records, the shop needs {time.monotonic() - began:.2f} s")

# %% [markdown]
"""
The work has not disappeared: it waits in the broker. So the shop stays fast during a burst of
orders, and keeps selling while the mail server is down. The price is that the e-mail comes later,
and that the shop does not learn whether it was sent.

Keys and values are bytes, which the broker does not interpret. Programs usually *serialize* their
data as JSON, Avro or Protobuf. A consumer reads the records whenever it is ready:
"""

# %%
with Consumer(mail_topic, bootstrap_servers=servers) as consumer:
    for record in consumer.until_end():
        print(f"offset {record.offset}: {record.value}")

# %% [markdown]
"""
The broker numbers the records as they arrive. This number is the **offset**. A new consumer of
minikafka starts at the oldest record.

Run the cell again: the records are still there. In a classic message queue, such as a queue of
RabbitMQ, a message is deleted once it is processed. Kafka keeps records for a set time, a week by
default, whether they were read or not. So several programs can read the same records, and a
program can read them again after you have fixed a bug.

### Kafka or RabbitMQ

Choose Kafka to read records again, or if there are very many. Choose a classic queue, such as
RabbitMQ or Amazon SQS, if each job is done once and you need priorities or routing rules. For a few
jobs, a table in your database is enough. If the caller needs the answer now, call the service
directly. [Log or queue](../docs/moving-to-kafka.md#log-or-queue) compares them.

## A key chooses the partition

A topic is divided into **partitions**, so that several brokers can store it and several consumers
can read it. Each partition has its own offsets. **Records keep their order only within a
partition.**

An order must be paid before it is shipped, so its records belong in one partition. For this, give
them the same **key**. The producer computes the partition as `hash(key) % number of partitions`:
"""


# %%
def write(producer, topic, customer, event):
    stored = producer.send_and_wait(topic, event.encode(), key=customer.encode())
    return customer, event, stored.partition


topic, written = new_topic(partitions=2), []
for event in ("ordered", "paid"):
    for customer in ("alice", "bob", "carol"):
        written.append(write(producer, topic, customer, event))

show_keys(written, partitions=2)

# %% [markdown]
"""
Each customer stays in one partition, and a partition can have many customers. Records without a
key are spread over all partitions, so they have no common order.

## Hot partitions

Choose a key with many different values, such as a customer id. With the country as the key, most
records may land in one **hot partition**, whose consumer falls behind while the others are idle.
[Everyday problems](16_everyday_problems.ipynb#one-consumer-has-all-the-lag) shows this, and a cure.

## Adding partitions changes the order

The shop grows, and you add a partition. What happens to `hash(key) % number of partitions`?
"""

# %%
topic = new_topic(partitions=2)
written = [write(producer, topic, "carol", event) for event in ("ordered", "paid")]

admin.create_partitions({topic: 3})
with Producer(bootstrap_servers=servers) as new_producer:  # a running one notices within minutes
    written.append(write(new_producer, topic, "carol", "shipped"))

show_keys(written, partitions=3)

# %% [markdown]
"""
The key has moved to another partition, and its old records stay where they are. If the consumer of
the old partition is behind, `shipped` is processed before `paid`. To add partitions safely, pause
the producers until the consumers have read everything. You can never remove a partition.

## A group shares the work

Consumers with the same `group_id` are a **consumer group**. The group gives each partition to
exactly one of its members. Here four members join one after the other, and the topic has three
partitions. Predict what the fourth gets.
"""


# %%
def member(topic, group, **options):
    return Consumer(
        topic,
        bootstrap_servers=servers,
        group_id=f"{topic}-{group}",
        heartbeat_interval_ms=100,  # learn of new members quickly
        **options,
    ).start()


topic, members, steps = new_topic(partitions=3), {}, {}
for name in ("ann", "ben", "cat", "dan"):
    members[name] = member(topic, "mail", client_id=name)
    steps[f"{name} joins"] = wait_for_assignment(members, partitions=3)
members.pop("ann").close()
steps["ann leaves"] = wait_for_assignment(members, partitions=3)

for consumer in members.values():
    consumer.close()

show_members(steps)

# %% [markdown]
"""
Whenever a member joins, leaves or fails, the group distributes the partitions again. This is a
**rebalance**. dan has nothing to do until ann leaves: **a group has at most as many busy members as
the topic has partitions.**

So how many partitions does a topic need? Divide the records per second at the peak by what one
consumer can process, and leave room to grow. For 1,000 records per second and 100 per consumer,
you need 10, so create about 20. Do not create thousands just in case: each partition costs files
and memory, and makes the recovery from a failure slower.

## Commits and lag

A member **commits** an offset to tell the broker where its group continues. After a restart or a
rebalance, the next member starts there. The **lag** of a group is the number of records after its
committed offset: the work that is waiting.

Only your program knows when a record is finished, so it says so with `acknowledge`. minikafka's
consumer commits nothing else.
"""


# %%
def lag(topic, consumer):
    partition = TopicPartition(topic, 0)
    return consumer.end_offsets([partition])[partition] - (consumer.committed(partition) or 0)


def process(consumer, records):
    for _ in range(records):
        record = consumer.getone()  # a real program would send the e-mail here
        consumer.acknowledge(record)
    consumer.commit()  # now, so that we see the new lag at once


topic = new_topic(partitions=1)
for number in range(10):
    producer.send_and_wait(topic, b"order %d" % number)

with member(topic, "mail") as ann:
    process(ann, 4)
    print("lag of the group mail:", lag(topic, ann))
with member(topic, "mail") as ben:
    print("ben, in the same group, continues at offset", ben.getone().offset)
with member(topic, "billing") as cat:
    print("cat, in another group, starts at offset", cat.getone().offset)

# %% [markdown]
"""
Members of one group share the records. Different groups each get all of them, and have their own
committed offsets. ben and cat have not acknowledged their records, so their groups will get
them again.

Without `commit()`, the consumer commits the acknowledged records every five seconds, and when it
closes. If you forget `acknowledge`, the next read raises an error.

## A slow consumer

Lag is the first number to watch in production. Here a consumer processes up to 10 orders in each
round. Usually 5 arrive, but during a sale there are 30:
"""

# %%
topic = new_topic(partitions=1)
arrivals, lags = [5] * 3 + [30] * 3 + [5] * 14, []
with member(topic, "mail") as ann:
    for arriving in arrivals:
        for _ in range(arriving):
            producer.send(topic, b"order")
        producer.flush()
        process(ann, min(10, lag(topic, ann)))
        lags.append(lag(topic, ann))

show_lag(arrivals, lags, capacity=10)

# %% [markdown]
"""
Nothing is lost, and the producer never waits for the consumer. The lag grows during the sale, and
shrinks afterwards. If it *keeps* growing, look at the lag of each partition:

| lag grows in | cause | remedy |
|---|---|---|
| all partitions | the group is too slow | faster code, or more members (up to one per partition) |
| one partition | a hot key, or a record that keeps failing | a better key, or a later retry |

**Try it in your browser:** with `minikafka cluster --ui`, **Try it** lets you write keys and add
members. If you build the documentation site, you can also
[send a burst, and add or kill workers](../docs/browser.md#workers).

A member can also be too slow for its group. If it does not ask for records for
`max.poll.interval.ms`, five minutes by default, it loses its partitions. Here the limit is two
seconds, and ann's mail server hangs:
"""

# %%
topic = new_topic(partitions=1)
producer.send_and_wait(topic, b"apples")

with member(topic, "mail", max_poll_interval_ms=2000) as ann:
    record = ann.getone()
    print("ann sends the e-mail for", record.value)  # and hangs: she asks for no more records
    with member(topic, "mail") as ben:
        again = ben.getone()  # when ann has lost the partition
        print("ben sends the e-mail for", again.value)
        ben.acknowledge(again)
    try:
        ann.commit(record)
    except KafkaError as error:
        print("ann cannot commit any more:", type(error).__name__)

# %% [markdown]
"""
The error means that the group has rebalanced without ann.

The customer gets two e-mails. The same happens if ann crashes between the e-mail and the commit.
This is **at-least-once** delivery: no record is lost, but one can be processed twice. So make your
processing **idempotent**, which means that a repetition does no harm. For example, store the id of
each finished order, and skip the orders that you know.

## A task with a retry and a delay

What if an e-mail fails? A consumer that tries again and again holds up its whole partition. It is
better to move the record aside and retry it later. After the last attempt, it goes to a **dead
letter topic**, where a person can look at it.

minikafka's [tasks](../docs/tasks.md) do this for you. A *task* is a function, `enqueue` writes a
call of it as a record, and a *worker* is the consumer that makes the call:
"""

# %%
from minikafka.tasks import Queue, current_attempt

mail = Queue(f"mail{next(numbers)}", bootstrap_servers=servers, partitions=1)


@mail.task(max_attempts=3, retry_backoff_s=1)  # retry after at most a second
def send(text):
    fails = text == "your invoice" and current_attempt() == 1
    result = "fails" if fails else "is sent"
    print(f"{time.monotonic() - began:3.1f} s: {text!r} {result} in attempt {current_attempt()}")
    if fails:
        raise ConnectionError("the mail server is down")


began = time.monotonic()
send.using(run_after=timedelta(seconds=4)).enqueue("how did you like it?")
send.enqueue("your invoice")
send.enqueue("your parcel is on its way")

run_worker(mail, jobs=3)  # in a terminal: minikafka worker shop:mail

# %% [markdown]
"""
The invoice succeeds in its second attempt, and the parcel's e-mail does not wait for it. The
question was enqueued first, and waits for its four seconds. So tasks give up the order of records.
While they wait, they are stored in the broker, and survive a restart of the worker.

## What to remember

- A queue lets a producer continue while consumers are slow or down. Reading deletes nothing.
- Records keep their order only within a partition. The key chooses the partition, and adding
  partitions moves keys.
- A group gives each partition to one member. Each group gets all records.
- Lag is the end of a partition minus the committed offset of the group.
- A record can be processed twice, so make the processing idempotent.

## In Apache Kafka

- **The same model.** Topics, keys, groups and commits work as shown here. Kafka writes the names of
  settings with dots, as in `group.id`. `kafka-consumer-groups.sh --describe` shows the lag, as
  `minikafka group describe` does.
- **Most other clients have no `acknowledge`, and start at the end.** By default, they commit each
  record that they have returned, and their new groups skip the records that are already there.
  [Chapter 16](16_everyday_problems.ipynb#records-that-are-never-processed) shows both.
- **Clients hash keys differently.** The Java client and minikafka's use murmur2. confluent-kafka
  uses CRC32, unless you set `partitioner=murmur2_random`. If you mix them, one key can end up in
  two partitions.
- **Records without a key stick to a partition.** The Java producer writes about one batch
  (`batch.size`) to a partition, and then chooses another. So a short test may use only one.
- **No tasks.** Kafka has no delayed records, and a consumer group has no retries or dead letters.
  Libraries build them from additional topics, as `tasks/queue.py::Queue` does.

In [chapter 1](01_a_log_is_a_file.ipynb), you start to build the broker that you have just used. Or
go straight to [chapter 11](11_two_labs.ipynb), which is about queues and pools of workers, or to
[Everyday problems](16_everyday_problems.ipynb).

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** A bank writes a record for each deposit and withdrawal. Those of one account must be
processed in order, and many consumers should share the work. Which field is the best key?
"""

# %%
key = ...  # "payment_id", "account_id", "currency" or None

check("0.1", key)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
key = "account_id"

check("0.1", key)
```

With the payment id, or without a key, the records of an account are in different partitions. The
currency keeps their order, but puts nearly all records into a few partitions.
</details>

**2.** A topic has four partitions. The group `mail` has six members, and the group `billing` has
one. How many members of `mail` are idle? How many consumers get each record?
"""

# %%
idle = ...  # your answer
consumers_per_record = ...

check("0.2", (idle, consumers_per_record))

# %% [markdown]
"""
<details><summary>Solution</summary>

Four members of `mail` have a partition each. A record goes to one member of each group:

```python
idle = 6 - 4
consumers_per_record = 2

check("0.2", (idle, consumers_per_record))
```
</details>

**3.** A consumer gets 500 records at a time, needs 1 s for each, and commits when it has finished
all of them. `max.poll.interval.ms` is five minutes. Does its commit succeed?
"""

# %%
succeeds = ...  # True or False

check("0.3", succeeds)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
succeeds = 500 * 1 < 5 * 60

check("0.3", succeeds)
```

It loses its partitions after 300 s. The next member gets the same 500 records, and fails in the
same way: the group rebalances again and again, and its lag never shrinks. Take fewer records at a
time (`max.poll.records`), or raise `max.poll.interval.ms`.
</details>
"""
