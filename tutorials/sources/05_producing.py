# %% [markdown]
"""
# 5. Producing: acks and retries

> **How can a producer retry without writing a record twice?**

![A cluster, with the producers in orange](figures/05.svg)

**At the end of this chapter,** a real producer writes to your broker. A record that it sends twice
is stored once, even if the broker crashes in between.

A producer needs to know that its records are stored. This sounds simple, but a response can get
lost, and then the producer has to guess.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import BLUE
    from minikafka.tutorials.support.workshop import (
        MyBroker,
        begin_chapter,
        check,
        check_chapter,
        load_my_broker,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import time

# %% [markdown]
"""
## When is a record stored?

A producer sends its records in Produce requests. The broker appends them to a log, and its response
is an **acknowledgement**: the records are stored. The producer chooses how much this has to mean,
with the setting [acks](../docs/glossary.md#replication):

| acks | the broker responds | a record gets lost if |
|---|---|---|
| 0 | never | anything fails, and the producer does not notice |
| 1 | when the leader has written it, before the flush | the leader fails before a flush or a copy |
| all | when all in-sync replicas have the record | all their disks fail (Kafka: or lose power) |

[In-sync replicas](../docs/glossary.md#replication) are the up-to-date copies of a partition. Your
broker has one copy, and your `Log.append` always waits for `fsync`. So in your broker, `1` and
`all` mean the same for now: an acknowledged record survives even a power failure.

In a cluster, the leader can be the only replica that is still in sync, and `all` then means one
copy. The topic's setting `min.insync.replicas` prevents that: with 2, the broker refuses a write
with `acks=all` unless at least two replicas are in sync (chapter 8).

## A lost response

A producer that gets no response sends the records again. Here the response to the first attempt at
`payment 2` gets lost:
"""

# %%
log = []


def append(record, response_arrives):
    log.append(record)
    return response_arrives


for record, responses in (("payment 1", [True]), ("payment 2", [False, True])):
    for response_arrives in responses:
        if append(record, response_arrives):
            break  # acknowledged
log

# %% [markdown]
"""
The payment is in the log twice. The producer cannot avoid this: a lost response looks the same as a
lost request. If it did not try again, a lost request would mean a lost payment.

But the broker can recognise the second attempt, if the producer **numbers its records**. Producers
send several records together, in a [batch](../docs/glossary.md#log). The batch contains the id of
the producer and the number of its first record, which is called the **sequence number**. The
producer counts separately for each partition, from 0. The broker remembers the offset of each
batch:
"""

# %%
log, producers = [], {}


def append_once(producer_id, sequence_number, records):
    """Return the offset of the first record."""
    key = producer_id, sequence_number
    if key not in producers:
        producers[key] = len(log)
        log.extend(records)
    return producers[key]


print("offset", append_once(77, 0, ["payment 1", "payment 2", "payment 3"]))
print("offset", append_once(77, 3, ["payment 4", "payment 5"]))
print("offset", append_once(77, 3, ["payment 4", "payment 5"]), "(the second attempt)")
print("offset", append_once(77, 5, ["payment 6"]))
log

# %% [markdown]
"""
The second batch has the number 3, because the first one had three records. Its second attempt gets
the same response as the first one, and the log does not change. A producer that numbers its records
is an [idempotent producer](../docs/glossary.md#producer): to send a batch twice has the same effect
as to send it once.

## Your broker: Produce
"""

# %%
begin_chapter(5)

# %% [markdown]
'''
### What is given

One Produce request can contain batches for many partitions, and the response has a result for each:

```py
PRODUCE_REQUEST = layout("""
    transaction:string acks:int16 timeout_ms:int32
    topics:[ topic:string partitions:[ partition:int32 entries:bytes ] ]""")
PRODUCE_RESPONSE = layout("""
    topics:[ topic:string partitions:[ partition:int32 error:int16 offset:int64 time_ms:int64=-1 ] ]
    throttle_ms:int32=0""")
```

Many requests have this form, so `for_each_partition` walks through the lists for all of them. A
producer sends an entry as in your files, so your `read_entries` finds a damaged batch:

```py
def produce(request: Fields) -> Fields:
    """Store a batch in each partition, and return its first offset."""

    def answer(topic: str, sent: Fields) -> Fields:
        batches = [batch for _, batch in read_entries(BytesIO(sent.entries))]
        if len(batches) != 1:
            return Fields(error=CORRUPT_MESSAGE, offset=-1)
        return store(open_log(topic, sent.partition), batches[0], request.acks, request.timeout_ms)

    return for_each_partition(request, answer)
```

```py
def store(log: Log, batch: bytes, acks: int, timeout_ms: int) -> Fields:
    """Store a batch, and return `error` and `offset`. Without followers, all `acks` are alike."""
    offset = append_once(log, batch)
    changed.notify_all()
    return Fields(error=NO_ERROR, offset=offset)
```

When an idempotent producer starts, `init_producer_id` gives it a new id. The producer writes three
fields that chapter 3 left at -1 into each batch: `producer_id`, `producer_epoch` and `sequence`.
(When a producer starts to count from 0 again, it raises its *epoch*.) Other producers leave the id
at -1, which is `NO_PRODUCER`.

`APIS` also lists Fetch, because some clients write only to brokers that can return the records. You
write its function in the next chapter.

### Your turn: store each batch once

```py
def producer_of(batch: bytes) -> object:
    """Return a dictionary key that a batch shares with its retries, and with no other batch.

    Return None if its producer does not number its records.
    """
    ...
```

`Log.advance` uses your key to remember the offset of each batch:

```py
        self.producers[producer_of(body)] = offset
```

`recover` calls `advance`, too. So after a crash, the log still knows the batches from before it.

```py
def append_once(log: Log, batch: bytes) -> int:
    """Append a batch unless the log has it from an earlier attempt, and return its offset."""
    ...
```

A retry must get the same response as the first attempt. But two batches from producers that do not
number their records are never the same one, even if they look alike.

The check drops responses, kills your broker while three producers are writing, and cuts its power.
If a record is lost or stored twice, it tells you how this happened.

<details><summary>Solution</summary>

```py
def producer_of(batch: bytes) -> object:
    """Return a dictionary key that a batch shares with its retries, and with no other batch.

    Return None if its producer does not number its records.
    """
    header = header_of(batch)
    key = header.producer_id, header.producer_epoch, header.sequence
    return None if header.producer_id == NO_PRODUCER else key
```

```py
def append_once(log: Log, batch: bytes) -> int:
    """Append a batch unless the log has it from an earlier attempt, and return its offset."""
    producer = producer_of(batch)
    if producer is not None and producer in log.producers:
        return log.producers[producer]
    return log.append(batch)
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("producer_of", "append_once")
```
</details>
'''

# %%
check_chapter(5, must_pass="all")

# %% [markdown]
"""
## A real client writes

confluent-kafka sends two batches of three records. It collects records for `linger.ms`, here 20 ms,
before it sends them. `flush` waits for the acknowledgements:
"""

# %%
my_broker = MyBroker()


def new_producer(**options):
    return confluent_kafka.Producer(
        {
            "bootstrap.servers": my_broker.bootstrap_servers,
            "linger.ms": 20,
            "log_level": 0,
            **options,
        }
    )


def write(producer, topic, records):
    for record in records:
        producer.produce(topic, record, partition=0)
    producer.flush(20)


producer = new_producer(**{"enable.idempotence": True})
write(producer, "fruit", ["apples", "figs", "pears"])
write(producer, "fruit", ["plums", "dates", "limes"])

# %% [markdown]
"""
Your broker cannot return records yet, but your functions of chapter 3 can read its file:
"""


# %%
def show(topic):
    """Print the batches of partition 0."""
    functions = load_my_broker()
    path = my_broker.data_dir / f"{topic}-0" / "00000000000000000000.log"
    with path.open("rb") as file:
        for offset, batch in functions.read_entries(file):
            number = functions.header_of(batch).sequence
            values = [value.decode() for _, value in functions.decode_batch(batch)]
            print(f"{topic}: offset {offset}, sequence number {number:2}, {values}")


show("fruit")

# %% [markdown]
"""
In a terminal, `echo apples | kcat -P -b 127.0.0.1:9092 -t fruit` writes a record.

## The same accident with a real client

A response can also be late. Now two producers send three payments each, while your broker pauses
for three seconds. They wait only half a second for the response, disconnect, and send the batch
again. When the broker continues, it finds both attempts.
"""

# %%
my_broker = MyBroker()  # with empty logs
impatient = {"request.timeout.ms": 500, "socket.timeout.ms": 500, "retry.backoff.ms": 50}
plain = new_producer(**impatient)
idempotent = new_producer(**impatient, **{"enable.idempotence": True})
producers = {"plain": plain, "idempotent": idempotent}
for topic, producer in producers.items():
    write(producer, topic, ["hello"])  # connects

with my_broker.paused():
    for topic, producer in producers.items():
        for number in (1, 2, 3):
            producer.produce(topic, f"payment {number}", partition=0)
    time.sleep(3)
for topic, producer in producers.items():
    producer.flush(20)
    show(topic)

# %% [markdown]
"""
The plain producer has charged its customers twice. (Or even more often, if it made more attempts.)
The idempotent one has not.

Idempotence covers only the producer's own retries, and **ends with its session**. A producer that
restarts gets a new id. If your program then sends the payment again, or simply calls `produce`
twice, the broker stores it twice. Give each payment an id that consumers can recognise.
Transactions (chapter 12) do not replace this id: a payment that the program sends again in a second
transaction is committed twice.

## Why producers send batches

For each batch, your broker reads a request, waits for the disk and sends a response, no matter how
many records the batch has. How much does that matter?
"""


# %%
def records_per_second(batch_size, count):
    producer = new_producer(**{"batch.num.messages": batch_size})
    write(producer, "speed", ["hello"])  # connects
    began = time.perf_counter()
    write(producer, "speed", ["x" * 100] * count)
    return count / (time.perf_counter() - began)


sizes = [1, 10, 100]
rates = [records_per_second(size, 100 * size) for size in sizes]

figure, axes = plt.subplots(figsize=(7, 3))
bars = axes.bar([str(size) for size in sizes], rates, color=BLUE)
axes.bar_label(bars, fmt="{:,.0f}")
axes.set(xlabel="records per batch", ylabel="records per second")
axes.set_title("One producer and your broker, records of 100 bytes", fontsize=10)
axes.margins(y=0.15)

# %% [markdown]
"""
Larger batches have a much higher throughput. The price is latency: with `linger.ms=20`, a record
waits for up to 20 ms for others. This happens only when there are few records, because a full batch
is sent at once.

## The full broker

- **Missing records.** Your broker accepts any sequence number. The full one refuses a batch if the
  records before it are missing. So the records also stay in order.
- **Memory.** Your broker remembers every batch. The full one remembers the last five of each
  producer (`broker/replica/producers.py::Producers`). A producer does not send more than five
  batches before it has a response.
- **Shared flushes.** Your broker handles one request at a time, with an `fsync` for each. The full
  one appends the batches of many producers, and flushes them together (chapter 1).

In minikafka's client, `client/produce/accumulator.py::Accumulator` collects the records of a batch.

## What to remember

- With `acks=all`, an acknowledged record is stored in all in-sync replicas.
- Without a response, a producer has to send its records again. They may already be in the log.
- An idempotent producer numbers its records, so that the broker recognises the second attempt. This
  does not survive a restart of the producer.
- Large batches increase the throughput. `linger.ms` makes batches larger, and can delay a record.

## In Apache Kafka

- **`acks=all` does not wait for `fsync`.** It means that all in-sync replicas have the record in
  their page cache. If they all lose power at once, an acknowledged record can be lost.
- **The defaults depend on the client.** The Java producer has `acks=all` and idempotence, and
  retries for two minutes (`delivery.timeout.ms`). In confluent-kafka, you have to set
  `enable.idempotence=true`.
- **Without idempotence, retries can change the order.** A producer sends several batches without
  waiting (`max.in.flight.requests.per.connection`). If the first one fails and is sent again, it
  ends up behind the second.

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** An idempotent producer has sent batches of 4, 1 and 3 records to a partition. It got no
response to the last batch, and sent it again. Which sequence number does the next new batch have?
"""

# %%
sequence_number = ...  # your answer

check("5.1", sequence_number)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
sequence_number = 4 + 1 + 3

check("5.1", sequence_number)
```

The second attempt has the same number as the first one, 5. It does not count again.
</details>

**2.** A producer with `acks=all` sends the records 0 to 9 to your broker, each in its own batch and
without waiting in between. When it has the acknowledgements of the records 0 to 5, the power fails.
The producer does not try again. Which records are certainly in the log after a restart? Which other
ones may be there?
"""

# %%
certain = ...  # your answer, such as {0, 1, 2}
possible = ...

check("5.2", (certain, possible))

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
certain = {0, 1, 2, 3, 4, 5}
possible = {6, 7, 8, 9}

check("5.2", (certain, possible))
```

An acknowledged record is stored. But a record without an acknowledgement is not necessarily lost:
perhaps the broker stored it, and had no time to respond.
</details>

**3.** Write the rule of the full broker. `expected` is the number that follows the last stored
record of a producer, and `sequence_number` is that of the batch that has arrived. Assume that a
repeated batch is among the last five; the full broker refuses an older one.
"""


# %%
def decide(expected, sequence_number):
    """Return "append", "acknowledge" (stored before) or "refuse" (records are missing)."""
    ...  # your code


check("5.3", decide)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def decide(expected, sequence_number):
    if sequence_number == expected:
        return "append"
    return "acknowledge" if sequence_number < expected else "refuse"


check("5.3", decide)
```
</details>
"""
