# %% [markdown]
"""
# 12. Transactions: all records or none (optional)

> **How do you write several records, so that all of them count or none?**

![A cluster, with a transaction in orange](figures/12.svg)

**At the end of this chapter,** a program can crash halfway through a transfer, and consumers see
either the whole transfer or nothing of it. No other chapter needs this one.

Alice sends Bob 10 euros. For a program, these are two records: -10 for Alice and +10 for Bob. If it
crashes between the two, the money is gone. In this chapter you stop a program at this moment, look
at what is left in the log, and see how a transaction repairs it.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka
    import sqlalchemy

    from minikafka.tutorials.support.classroom import BLUE, GREEN, GREY, RED, Broker, run_worker
    from minikafka.tutorials.support.pictures import show_offsets, show_sequence
    from minikafka.tutorials.support.workshop import check, disk_directory
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import atexit
import runpy
import socket
import subprocess
import sys
import time
from types import SimpleNamespace

from minikafka import NewTopic
from minikafka.sync import AdminClient, Producer

ALICE, BOB = 0, 1  # each has a partition

# %% [markdown]
"""
## A transaction

A producer with a **transactional id** can write several records together. The id is a name that you
choose. It stays the same when the program restarts.
"""

# %%
broker = Broker()
admin = AdminClient(bootstrap_servers=broker.bootstrap_servers)
admin.start()
admin.create_topics([NewTopic("accounts", 2, 1)])

producer = Producer(bootstrap_servers=broker.bootstrap_servers, transactional_id="transfers")
with producer, producer.transaction():
    producer.send("accounts", b"-10", partition=ALICE)
    producer.send("accounts", b"+10", partition=BOB)


def balances(isolation_level):
    """Add up all records of each account that a consumer of another library gets."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": broker.bootstrap_servers,
            "group.id": "unused",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "isolation.level": isolation_level,
        }
    )
    consumer.assign([confluent_kafka.TopicPartition("accounts", each, 0) for each in (ALICE, BOB)])
    amounts, ends = {ALICE: 0, BOB: 0}, 0
    while ends < 2:
        message = consumer.poll(10)
        if message.error():  # the end of a partition
            ends += 1
        else:
            amounts[message.partition()] += int(message.value())
    consumer.close()
    return {"Alice": amounts[ALICE], "Bob": amounts[BOB]}


print(balances("read_committed"))

# %% [markdown]
"""
## Pause the producer in the middle

The next transfer runs in a process of its own, which writes the first record and then pauses, as on
a machine that hangs. The broker cannot know whether this producer has crashed or will continue.
"""

# %%
TRANSFER = """
import sys
from minikafka import ProducerFenced
from minikafka.sync import Producer

with Producer(
    bootstrap_servers=sys.argv[1],
    transactional_id="transfers",
    transaction_timeout_ms=900_000,  # time to read the next cells
) as producer:
    try:
        with producer.transaction():
            producer.send_and_wait("accounts", b"-10", partition=0)
            print("Alice has paid", flush=True)
            sys.stdin.read()  # the pause
            producer.send_and_wait("accounts", b"+10", partition=1)
        print("Bob has the money")
    except ProducerFenced as error:
        print("refused:", error)
"""

if earlier := globals().get("paused"):  # from an earlier run of this cell
    earlier.kill()
    earlier.wait()
command = [sys.executable, "-c", TRANSFER, broker.bootstrap_servers]
paused = subprocess.Popen(
    command,
    stdin=subprocess.PIPE,
    stdout=subprocess.PIPE,
    text=True,
    process_group=0,  # interrupting a cell must not end this process
)
atexit.register(paused.kill)
print(paused.stdout.readline().strip())

print("read_uncommitted:", balances("read_uncommitted"))
print("read_committed:  ", balances("read_committed"))

# %% [markdown]
"""
The record is in the log, and a consumer with `isolation.level=read_uncommitted` returns it: 10
euros are missing. With `read_committed`, the consumer returns only records of committed
transactions, and the accounts agree.

## What the log contains

How does the consumer know which records are committed? Let us look at the batches of Alice's
partition:
"""

# %%
from minikafka.protocol.markers import read_marker
from minikafka.protocol.records import iterate, iterate_batches, read_header


def read_log():
    """Return the header and the content of each batch in Alice's partition."""
    file = next(each for each in broker.files("accounts-0") if each.suffix == ".log")
    batches = []
    for batch in iterate_batches(file.read_bytes()):
        header = read_header(batch)
        if header.is_control:
            batches.append((header, f"marker: {read_marker(batch, header).name}"))
        else:
            batches += [(header, record.value.decode()) for record in iterate(batch, header)]
    return batches


for header, content in read_log():
    writer = f"producer {header.producer_id}, epoch {header.producer_epoch}"
    print(f"offset {header.base_offset}  {writer}  {content}")

# %% [markdown]
"""
The first transaction ends with a **marker**, a special record that says "commit". The broker has
written one to each partition of the transaction, and each has its own offset. Consumers skip it.
The second transaction has no marker: it is still open.

Both producers have the same producer id (chapter 5), because both have the transactional id
`transfers`. The **producer epoch** tells them apart. The broker raises it whenever a producer
starts, and refuses requests with an older one. For minikafka's producer, it also raises it at the
end of each transaction:

| epoch | began when | used for |
|---|---|---|
| 0 | the first producer started | its record |
| 1 | it committed | the marker; its next transaction would have this epoch, too |
| 2 | the second producer started | the record of the open transaction |

A new epoch for each transaction needs a client with the newer transaction protocol (KIP-890), such
as the Java producer since Kafka 4.0. With other clients, such as confluent-kafka 2.16, successive
transactions of one producer have the same epoch.

## The last stable offset

An open transaction holds up the readers. Write another record behind it, without a transaction:
"""

# %%
with Producer(bootstrap_servers=broker.bootstrap_servers) as employer:
    employer.send("accounts", b"+500", partition=ALICE)  # Alice's salary

print("read_uncommitted:", balances("read_uncommitted"))
print("read_committed:  ", balances("read_committed"))

# %% [markdown]
"""
With `read_committed`, the salary is not there yet. Records must be read in order, and nobody knows
whether the record before it will be committed. So the consumer gets only the records below the
**last stable offset**, where the first open transaction begins. Each Fetch response (chapter 6)
contains this offset:
"""

# %%
from minikafka.protocol.api import fetch as api
from minikafka.protocol.codec import decode, encode
from minikafka.protocol.header import RequestStart, encode_request


def fetch():
    """Return the broker's response for Alice's partition, with read_committed."""
    wanted = api.FetchRequestPartition(partition=ALICE, fetch_offset=0, partition_max_bytes=10_000)
    topics = [api.FetchRequestTopic(topic="accounts", partitions=[wanted])]
    request = api.FetchRequest(max_wait_ms=0, min_bytes=0, isolation_level=1, topics=topics)
    frame = encode_request(encode(request, 4), RequestStart(1, 4, 0), "reader", False)
    with socket.create_connection(broker.address) as connection, connection.makefile("rb") as file:
        connection.sendall(b"".join(frame))
        body = file.read(int.from_bytes(file.read(4)))
    response, _ = decode(api.FetchResponse, memoryview(body), 4, position=4)
    return response.responses[0].partitions[0]


def draw_log():
    colors = {"marker: commit": GREEN, "marker: abort": RED}
    entries = []
    for header, content in read_log():
        color = colors.get(content, BLUE if header.is_transactional else GREY)
        text = f"{content}\nid {header.producer_id}\nepoch {header.producer_epoch}"
        entries.append((text, color))
    found = fetch()
    marks = {"high watermark": found.high_watermark, "last stable offset": found.last_stable_offset}
    return show_offsets(entries, marks)


draw_log()

# %% [markdown]
"""
Blue records belong to a transaction. The grey salary does not, but it has to wait all the same.

The broker aborts a transaction that stays open for longer than `transaction.timeout.ms` (by
default, one minute). But usually the program restarts earlier.

## The next producer cleans up

When a producer with the same transactional id starts, the broker first aborts the open transaction
of the previous one:
"""


# %%
def state():
    """Return what the transaction coordinator knows about the transactional id."""
    return admin.describe_transactions(["transfers"])["transfers"].state


print("before:", state())
restarted = Producer(bootstrap_servers=broker.bootstrap_servers, transactional_id="transfers")
restarted.start()
print("after: ", state())
print("read_committed:", balances("read_committed"))
draw_log()

# %% [markdown]
"""
The open transaction has ended with an "abort" marker, in the next epoch. The last stable offset has
moved to the end of the log, and the consumer returns the salary.

The aborted record is still in the log, and the broker sends it like any other. How does the
consumer know that it has to skip offset 2? The marker comes later, perhaps a million records later.
But the broker has already seen it, because it sends only records below the last stable offset. It
keeps an index of aborted transactions, and its response lists those among the returned records:
"""

# %%
print(fetch().aborted_transactions)

# %% [markdown]
"""
From this first offset on, the consumer drops the records of this producer, until it reaches the
abort marker. So it never has to hold records back.

## The zombie is refused

The paused producer still believes that its transaction is open. Such a producer is called a
**zombie**. If it could continue, Bob would get 10 euros that Alice has never paid. Wake it up:
"""

# %%
paused.stdin.close()  # ends the pause
print(paused.stdout.read(), end="")
print("read_committed:", balances("read_committed"))

# %% [markdown]
"""
Its requests have epoch 2, which is outdated. The broker has **fenced** it, so of all producers with
one transactional id, only the newest can write.

## Who decides

A transaction can have partitions on several brokers. One broker decides about it: the **transaction
coordinator**, which is chosen by the transactional id, as a group coordinator is by the group id
(chapter 7). It stores its decisions in the topic `__transaction_state`:

1. The producer writes its records to the partitions. The coordinator knows these partitions.
2. The producer asks the coordinator to commit. It writes `PrepareCommit` to its own log. From this
   moment, the transaction is committed, whatever fails.
3. The coordinator writes a marker to each partition, and then `CompleteCommit`.

If the coordinator fails after step 2, the next one finds `PrepareCommit` in the log and writes the
missing markers. If it fails before, there is no decision, and the transaction can still be aborted.

"All or none" does not mean "at the same moment". The markers arrive one by one, and another open
transaction can hold up one of the partitions. So even with `read_committed`, a consumer can see
Alice's -10 for a while without Bob's +10. A transaction only promises that the rest will follow.

In the source, `broker/transaction/transaction.py` makes these decisions.
"""

# %%
show_sequence(
    ["producer", "transaction coordinator", "leaders of the partitions"],
    [
        (0, 2, "-10 for Alice, +10 for Bob"),
        (2, 1, "new partitions of the transaction"),
        (0, 1, "commit"),
        (1, 1, "PrepareCommit: decided"),
        (1, 2, "markers: commit"),
        (1, 0, "committed"),
        (1, 1, "CompleteCommit"),
    ],
)

# %% [markdown]
"""
## Read, process, write: exactly once

Many programs read records, and write a result for each. In chapter 6 they had to choose: commit the
offset before the result is written, and a crash loses a result ("at most once"). Commit it
afterwards, and a crash writes a result twice ("at least once").

A committed offset is also a record, in the topic `__consumer_offsets`. So it can be part of the
transaction. Then the result and the offset are committed together, or neither is. This is called
**exactly once**. `minikafka.Worker` does this for you: the function returns the result.
minikafka's consumers use `read_committed` by default.
"""

# %%
from minikafka import Consumer, ProducerRecord, Worker

messages = f"messages-{time.time_ns()}"  # a new topic for each run
count = len(broker.records("accounts"))


def message_for(record):
    """Return the message that the bank sends for a record."""
    name = "Alice" if record.partition == ALICE else "Bob"
    return ProducerRecord(messages, f"{name}: {int(record.value):+} euros".encode())


consumer = Consumer(
    "accounts", bootstrap_servers=broker.bootstrap_servers, group_id=f"bank-{time.time()}"
)
async with Worker(consumer, message_for, exactly_once=True) as worker:
    await worker.run(until=lambda statistics: statistics.done >= count)

async with Consumer(messages, bootstrap_servers=broker.bootstrap_servers) as reader:
    for _ in range(count):
        print((await reader.getone(timeout_ms=10_000)).value.decode())

# %% [markdown]
"""
If the worker crashes, another one may call the function again for the same record. But the message
of the first call was never committed, so readers get only one.

This holds for records only. If the function also sends an e-mail, the e-mail may be sent twice.

## A database and a job: the outbox

A database is not part of a Kafka transaction either. The function `order` of this shop stores an
order in its database, and then enqueues a job (chapter 0) that confirms it to the customer. We let
it crash between the two:
"""

# %%
SHOP = """
import os
import sqlalchemy as sa
from minikafka.tasks import Queue
from minikafka.tasks.sqlalchemy import Outbox

engine, tables = sa.create_engine({database!r}), sa.MetaData()
orders = sa.Table("orders", tables, sa.Column("item", sa.Text))
outbox = Outbox(engine, tables)
mail = Queue("mail", bootstrap_servers={servers!r}, outbox=outbox)

@mail.task
def confirm(item):
    print("e-mail: thank you for ordering", item)

def order(item):
    with engine.connect() as connection:
        connection.execute(orders.insert().values(item=item))
        connection.commit()
        os._exit(1)  # the crash
        confirm.enqueue(item)

def order_with_outbox(item):
    with engine.connect() as connection:
        connection.execute(orders.insert().values(item=item))
        confirm.using(session=connection).enqueue(item)
        connection.commit()
        os._exit(1)  # the same crash
"""

folder = disk_directory()
program = SHOP.format(database=f"sqlite:///{folder}/shop.db", servers=broker.bootstrap_servers)
(folder / "shop.py").write_text(program, encoding="utf-8")
shop = SimpleNamespace(**runpy.run_path(folder / "shop.py", run_name="shop"))
shop.tables.create_all(shop.engine)


def run_shop(call):
    subprocess.run([sys.executable, "-c", f"import shop; shop.{call}"], cwd=folder, process_group=0)
    with shop.engine.connect() as connection:
        orders = connection.scalars(shop.orders.select()).all()
        rows = connection.execute(shop.outbox.table.select()).all()
    topic = shop.mail.names.topic
    jobs = broker.records(topic) if topic in admin.list_topics() else []
    print(f"orders: {orders}, jobs in the broker: {len(jobs)}, in the database: {len(rows)}")


run_shop("order('apples')")

# %% [markdown]
"""
The order exists, but its job is lost, and nothing shows that it is missing. Enqueuing first is no
better: a crash would then confirm an order that does not exist.

The remedy is to write to only one system. `order_with_outbox` inserts the job into a table of the
same database, the **outbox**, in the transaction of the order. So both are committed, or neither
is. A **relay** later copies the committed rows to the broker, and deletes them. Every worker of the
queue runs one:
"""

# %%
run_shop("order_with_outbox('figs')")
run_worker(shop.mail, jobs=1)

# %% [markdown]
"""
The job for the figs has survived the crash, while the apples are never confirmed. If the relay
itself crashes after it has sent a row and before it deletes it, the job is sent again. So an outbox
delivers at least once. [The outbox](../docs/outbox.md) has the details, also for Django.

## What to remember

- A transaction writes records to several partitions: consumers with `read_committed` get all of
  them or none, but may get those of one partition earlier than the others.
- A marker in each partition says whether the transaction was committed or aborted.
- An open transaction holds up these consumers until it ends, at the latest after its timeout.
- A new producer with the same transactional id gets a higher epoch, which fences the old one.
- If the committed offset is part of the transaction, each record has exactly one result.
- To commit a job together with rows of a database, write it to an outbox in that database.

[Transactions](../docs/transactions.md) has the details and the limits.

## In Apache Kafka

- **Readers must ask for it.** The default of the Java consumer, kafka-python and aiokafka is
  `read_uncommitted`, so they return aborted records. confluent-kafka's is `read_committed`.
- **There is no `Worker`.** You call `sendOffsetsToTransaction` yourself, or use Kafka Streams with
  `processing.guarantee=exactly_once_v2`.
- **There is no outbox.** You create the table yourself. The relay is often Debezium, which reads
  the changes of a database (chapter 15).

## Exercises

**1.** Up to which offset can a consumer with `read_committed` read? Complete the function. `log` is
a list with an entry for each offset: the name of the producer, and `"record"`, `"commit"` or
`"abort"`. All records belong to transactions.
"""


# %%
def last_stable_offset(log):
    """Return the offset at which the first open transaction begins, or the end of the log."""
    ...  # your code


check("12.1", last_stable_offset)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def last_stable_offset(log):
    first_offsets = {}  # of the open transactions
    for offset, (name, kind) in enumerate(log):
        if kind == "record":
            first_offsets.setdefault(name, offset)
        else:
            first_offsets.pop(name, None)
    return min(first_offsets.values(), default=len(log))


check("12.1", last_stable_offset)
```

The broker does the same in `broker/replica/producers.py`.
</details>

**2.** A program reads orders and writes invoices with `exactly_once=True`. Its computer crashes.
What can happen? Write `True` or `False` for each line.
"""

# %%
can_happen = {
    "the function is called twice for the same order": ...,
    "a reader with read_committed gets two invoices for an order": ...,
    "a reader with read_uncommitted gets two invoices for an order": ...,
    "an order has no invoice in the end": ...,
}

check("12.2", can_happen)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
can_happen = dict(zip(can_happen, (True, False, True, False), strict=True))
check("12.2", can_happen)
```

The second worker starts at the last committed offset, and handles the order again. The first
invoice is in the log, but its transaction is aborted. A reader with `read_uncommitted` does not
look at the markers, so it gets both.
</details>
"""
