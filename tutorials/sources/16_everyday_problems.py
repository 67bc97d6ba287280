# %% [markdown]
"""
# 16. Everyday problems (optional)

> **Why does Kafka not do what I expect?**

![Eight problems, at the producer, the brokers and the consumers](figures/16.svg)

**At the end of this chapter,** you have caused and cured the problems that people meet in their
first week with Kafka. It takes 25 minutes, and you need only [chapter 0](00_use_it.ipynb).

[Open the notebook](README.md#run-the-notebooks), and run its first two code cells. Then read on,
or go straight to your question:

1. [Why does my consumer miss records? How do I replay?](#my-consumer-reads-nothing)
2. [Why are my records still there after `retention.ms`?](#old-records-are-still-there)
3. [How do I empty a topic?](#i-want-an-empty-topic)
4. [Why is my record refused as too large?](#my-record-is-too-large)
5. [Why does one consumer have all the lag?](#one-consumer-has-all-the-lag)
6. [Why can I connect, but not write?](#i-can-connect-but-not-write)
7. [What if two of three brokers are down?](#two-of-three-brokers-are-down)
8. [Why is Kafka fast?](#why-kafka-is-fast)
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka

    from minikafka.tutorials.support.classroom import Broker, BrokerCluster
    from minikafka.tutorials.support.operating import wait_until
    from minikafka.tutorials.support.pictures import show_backlogs
    from minikafka.tutorials.support.workshop import check, disk_directory
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import io
import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from itertools import count
from pathlib import Path

from minikafka import ConfigChange, ConfigResource, NewTopic, TopicPartition
from minikafka.sync import AdminClient, Consumer

# %% [markdown]
"""
This cell starts a broker, and defines three helpers. `write` uses confluent-kafka, a client made
for Apache Kafka, so you see the errors that you would see at work. In the later cells, each
`assert` checks a claim of the text. The commands for a terminal are for your own broker on port
9092, with a topic `orders`.
"""

# %%
if "admin" not in globals():  # a second run of this cell keeps the broker and its topics
    numbers = count(1)
    broker = Broker("-c", "log.retention.check.interval.ms=200")
    admin = AdminClient(bootstrap_servers=broker.bootstrap_servers).start()


def new_topic(*values, partitions=1, configs=None):
    """Create a topic with these records, and return its name."""
    topic = f"orders{next(numbers)}"
    broker.create_topic(topic, partitions, configs=configs or {})
    for value in values:
        broker.produce(topic, value)
    return topic


def values_in(topic, kafka=broker):
    return [record.value.decode() for record in kafka.records(topic)]


def write(kafka, topic, value, options=None):
    """Send a record to a broker or a cluster, and return "stored" or the error."""
    address = {"bootstrap.servers": kafka.bootstrap_servers, "log_level": 0}
    producer = confluent_kafka.Producer(address | (options or {}))
    errors = []
    try:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    except confluent_kafka.KafkaException as refusal:
        return f"not sent: {refusal.args[0].name()}"
    while not errors:
        producer.poll(0.1)
    return "stored" if errors[0] is None else errors[0].str()


# %% [markdown]
"""
## My consumer reads nothing

*"I have set `auto.offset.reset=earliest`, and the topic has records. The first run read them all,
but now I get none."*

In minikafka's client, `earliest` is the default:
"""


# %%
def run_consumer(topic, group):
    """Read up to the end of the topic, commit, and return the values."""
    values = []
    with Consumer(topic, bootstrap_servers=broker.bootstrap_servers, group_id=group) as consumer:
        for record in consumer.until_end():
            values.append(record.value.decode())  # a real program would send the e-mail here
            consumer.acknowledge(record)
    return values


fruit = new_topic("apples", "figs", "pears")
print("first run: ", first := run_consumer(fruit, "mail"))
print("second run:", second := run_consumer(fruit, "mail"))
assert (first, second) == (["apples", "figs", "pears"], [])

# %% [markdown]
"""
**A committed offset wins.** `auto.offset.reset` applies only if the group has no committed offset,
or if that offset is outside the log. The first run has committed offset 3, so the second one
continues there.

**The cure.** To *replay* the records, stop the group's consumers, and reset its offsets. Or use a
new group id, which has no offsets yet:
"""

# %%
admin.alter_group_offsets("mail", {TopicPartition(fruit, 0): 0})
print("after the reset:", replayed := run_consumer(fruit, "mail"))
print("in a new group: ", fresh := run_consumer(fruit, f"mail{next(numbers)}"))
assert replayed == fresh == ["apples", "figs", "pears"]

# %% [markdown]
"""
A replay repeats the effects, too: each customer gets the e-mail again.

**Kafka** does the same. Both refuse a reset while the group has members. In a terminal:

```sh
minikafka group reset-offsets mail --topic orders --to beginning
kafka-consumer-groups.sh --bootstrap-server localhost:9092 --group mail --topic orders \
    --reset-offsets --to-earliest --execute
```

### Records that are never processed

The defaults of most other clients skip records in two ways. This cell starts a new group with
confluent-kafka. Then it twice runs a program that fails at its first record, and closes its
consumer. Predict which record the second run gets.
"""


# %%
def confluent_consumer(topic, options=None):
    address = {"bootstrap.servers": broker.bootstrap_servers, "log_level": 0}
    consumer = confluent_kafka.Consumer(address | {"group.id": topic} | (options or {}))
    consumer.subscribe([topic])
    return closing(consumer)


with confluent_consumer(new_topic("apples", "figs")) as consumer:
    print("a new group gets:", record := consumer.poll(2))
assert record is None

fruit, tried = new_topic("apples", "figs"), []
for _ in range(2):
    with confluent_consumer(fruit, {"auto.offset.reset": "earliest"}) as consumer:
        tried.append(consumer.poll(30).value())  # the e-mail fails, so the program gives up
print("two runs try:    ", tried)
assert tried == [b"apples", b"figs"]

# %% [markdown]
"""
1. **A new group starts at the end** (`auto.offset.reset=latest`), after the existing records.
2. **`close` commits all that the consumer has returned**, so nobody tries the apples again.

The Java client, kafka-python and aiokafka do both, too. Their automatic commits also cover records
that still wait in your list or your pool of threads, so a crash loses those.

**The cure.** Set `auto.offset.reset=earliest` and `enable.auto.commit=false`, and commit after
processing. minikafka's client needs neither option. It cannot know either when a record is
finished, so it commits only what the program has acknowledged:
"""

# %%
fruit, tried = new_topic("apples", "figs"), []
for is_sent in (False, True, True):
    with Consumer(fruit, bootstrap_servers=broker.bootstrap_servers, group_id=fruit) as consumer:
        record = consumer.getone()
        tried.append(record.value)
        if is_sent:
            consumer.acknowledge(record)
print("three runs try:", tried)
assert tried == [b"apples", b"apples", b"figs"]

# %% [markdown]
"""
The second run repeats the record that has failed. The guide shows the same with
[a pool of threads](../docs/client.md#a-pool-of-threads).

## Old records are still there

*"`retention.ms` is one hour, but I can still read a record from two hours ago."*

There are two reasons. A record's age comes from its timestamp, so this cell can write old records
without waiting. It tries a broker with the default settings, and then ours, which looks for old
records five times a second:
"""

# %%
ONE_HOUR = {"retention.ms": "3600000"}
two_hours_ago = int((time.time() - 2 * 3600) * 1000)

with Broker() as default_broker:
    default_broker.create_topic("quiet", configs=ONE_HOUR)
    default_broker.produce("quiet", "old", timestamp_ms=two_hours_ago)
    print("before the check:          ", unchecked := values_in("quiet", default_broker))

busy, quiet = new_topic(), new_topic(configs=ONE_HOUR)
broker.produce(busy, "old", timestamp_ms=two_hours_ago)
broker.produce(busy, "new")
one_hour = [ConfigChange("retention.ms", "3600000")]
admin.incremental_alter_configs({ConfigResource.topic(busy): one_hour})
broker.produce(quiet, "old", timestamp_ms=two_hours_ago)

wait_until(lambda: values_in(quiet) == [])
print("after it, in a quiet topic:", values_in(quiet))
print("after it, in a busy topic: ", values_in(busy))
assert (unchecked, values_in(busy)) == (["old"], ["old", "new"])

# %% [markdown]
"""
1. **A broker checks only every five minutes** by default (`log.retention.check.interval.ms`).
2. **It deletes whole [segments](../docs/glossary.md#log)**, when their *newest* record is too old.
   New records go to the last one, the *active segment*, and keep the old records in it alive. By
   default, the next segment starts only after a week or 1 GiB.

**The cure.** Start new segments more often, with `segment.ms`. Ten minutes would suit this topic:
`minikafka topic alter orders -c segment.ms=600000`.
The cell uses a tenth of a second, so that you need not wait:
"""

# %%
busy = new_topic(configs={"segment.ms": "100"})
broker.produce(busy, "old", timestamp_ms=two_hours_ago)
time.sleep(0.2)
broker.produce(busy, "new")  # starts a new segment
admin.incremental_alter_configs({ConfigResource.topic(busy): one_hour})

wait_until(lambda: "old" not in values_in(busy))
print("with short segments:", values_in(busy))
assert values_in(busy) == ["new"]

# %% [markdown]
"""
So `retention.ms` is a minimum. A record can stay for `segment.ms`, plus `retention.ms`, plus the
interval of the check. The rule is in `broker/log/retention.py::count_deletable`.

**Kafka** has the same rule and the same defaults. It, too, deletes the active segment once all its
records are too old, as in the quiet topic.

## I want an empty topic

*"I have consumed all my test records, but they are still in the topic."*
"""

# %%
tests = new_topic("test 1", "test 2", "test 3")
print("read once: ", once := values_in(tests))
print("read again:", again := values_in(tests))
assert once == again != []

# %% [markdown]
"""
Reading deletes nothing, and a commit only moves one group's offset.

**The cure.** Ask the broker to delete all records before an offset, in each partition. The offset
-1 stands for the end. Predict the offset of the next record.
"""

# %%
tests = new_topic("test 1", "test 2", "test 3")
admin.delete_records({TopicPartition(tests, 0): -1})
print("records left:", left := values_in(tests))
print("the next record gets offset", offset := broker.produce(tests, "apples").offset)
assert (left, offset) == ([], 3)

# %% [markdown]
"""
**Offsets do not start again at 0.** The start of the log has moved to offset 3. A group that had
committed less is now outside the log, and follows its `auto.offset.reset`. If you need offset 0,
delete the topic and create it again. That also deletes its configs and its committed offsets.
A topic with `cleanup.policy=compact` (chapter 2) refuses `delete_records`.

**Kafka** does the same. Its tool reads the offsets from a file:

```sh
minikafka topic delete-records orders --before end
echo '{"version": 1, "partitions": [{"topic": "orders", "partition": 0, "offset": -1}]}' > all.json
kafka-delete-records.sh --bootstrap-server localhost:9092 --offset-json-file all.json
```

## My record is too large

*"My photo of 2 MB was refused. I have raised the limit, and it is still refused."*
"""

# %%
photo, photos = os.urandom(2_000_000), new_topic()
LARGE = {"message.max.bytes": 3_000_000}

print("with the defaults:      ", first := write(broker, photos, photo))
print("producer's limit raised:", second := write(broker, photos, photo, LARGE))
assert first == "not sent: MSG_SIZE_TOO_LARGE"
assert second == "Broker: Message size too large"

# %% [markdown]
"""
**There are two limits**, each of about 1 MB. The producer has refused the first attempt itself. The
second one has reached the broker, which applies the topic's limit.

| limit of | setting |
|---|---|
| the producer | `message.max.bytes` (Java: `max.request.size`; minikafka: `max_request_bytes`) |
| the topic | `max.message.bytes`; its default is the broker's `message.max.bytes` |

**The cure.** Raise both. For the topic, the command is
`minikafka topic alter orders -c max.message.bytes=3000000`.
"""

# %%
change = ConfigChange("max.message.bytes", "3000000")
admin.incremental_alter_configs({ConfigResource.topic(photos): [change]})
print("both limits raised:", write(broker, photos, photo, LARGE))
assert broker.records(photos)[-1].value == photo

# %% [markdown]
"""
Consumers need no change. But a large record takes memory, and delays the records behind it. So it
is often better to put the photo into a file store, and to send its address.

**Kafka** has the same limits, and its Java producer raises `RecordTooLargeException` for both. The
topic's limit applies to a [batch](../docs/glossary.md#log) of records after compression. So
`compression.type` can help with text, but not with a photo.

## One consumer has all the lag

*"My group has three consumers. One falls further and further behind, and the others are idle."*

The key is the customer, and one customer, acme, sends 80 of the 100 orders. Each consumer has one
partition, and time for 50 orders:
"""


# %%
def sell(key_of):
    """Write and process the orders; return each consumer's count and lag, and acme's orders."""
    topic = new_topic(partitions=3)
    for number in range(100):
        customer = "acme" if number < 80 else f"customer {number}"
        broker.produce(topic, str(number), key=key_of(customer, number))

    counts, processed = {}, []
    for index, name in enumerate(("ann", "ben", "cat")):
        with Consumer(bootstrap_servers=broker.bootstrap_servers) as consumer:
            consumer.assign([partition := TopicPartition(topic, index)])
            end = consumer.end_offsets([partition])[partition]
            orders = [int(consumer.getone().value) for _ in range(min(end, 50))]
            counts[name] = len(orders), end - consumer.position(partition)
            processed += enumerate(orders)  # all three work at the same speed
    return counts, [number for _, number in sorted(processed) if number < 80]


counts, of_acme = sell(lambda customer, number: customer)
print("acme's orders are processed in this order:", *of_acme[:15], "...")
assert sum(lag > 0 for _, lag in counts.values()) == 1
assert of_acme == sorted(of_acme)
show_backlogs(counts)

# %% [markdown]
"""
acme is a **hot key**, and its partition is a **hot partition**. More consumers do not help, because
only one member of a group reads this partition. Nor do more partitions, because one key stays in
one of them.

**The cure.** Spread the key. This cell adds a suffix from 0 to 9, which is called *salting*:
"""

# %%
counts, of_acme = sell(lambda customer, number: f"{customer}-{number % 10}")
print("acme's orders are processed in this order:", *of_acme[:15], "...")
assert all(lag == 0 for _, lag in counts.values())
assert of_acme != sorted(of_acme)
show_backlogs(counts)

# %% [markdown]
"""
The lag is gone, **and so is the order of acme's records.** So use the narrowest key that keeps the
order that you need. With the order id as the key, each order is still paid before it is shipped. If
many keys merely share a partition, its consumer can process different keys in parallel
([chapter 11](11_two_labs.ipynb)).

**Kafka** does the same, because the producer chooses the partition. To find a hot one, compare the
lags in `kafka-consumer-groups.sh --describe` or `minikafka group describe`.

## I can connect but not write

*"My broker runs in Docker. I can list its topics, but each write times out."*

A client uses `bootstrap.servers` only to ask which brokers there are. The response has the
**advertised address** of each broker, and the client sends its records there. This broker
advertises a port of your machine on which nothing listens:
"""


# %%
def advertised_by(kafka):
    options = {"bootstrap.servers": kafka.bootstrap_servers, "log_level": 0}
    (node,) = confluent_kafka.Producer(options).list_topics(timeout=60).brokers.values()
    return f"{node.host}:{node.port}"


unused = socket.socket()
unused.bind(("127.0.0.1", 0))  # keeps other programs away from this port
wrong_address = f"127.0.0.1:{unused.getsockname()[1]}"
hidden = Broker("--advertise", wrong_address)

print("bootstrap address: ", hidden.bootstrap_servers)
print("advertised address:", advertised := advertised_by(hidden))
print("write:", result := write(hidden, "orders", "apples", {"message.timeout.ms": 1500}))
assert (advertised, result) == (wrong_address, "Local: Message timed out")

# %% [markdown]
"""
A broker in a container often advertises a name such as `kafka:9092`, which only other containers
know. No change of `bootstrap.servers` helps then.

**The cure.** Restart the broker, and let it advertise an address that *the client* can reach:
"""

# %%
hidden.stop()
hidden.options = ("--advertise", hidden.bootstrap_servers)
hidden.start()

print("advertised address:", advertised := advertised_by(hidden))
print("write:", result := write(hidden, "orders", "apples"))
assert (advertised, result) == (hidden.bootstrap_servers, "stored")

# %% [markdown]
"""
`minikafka doctor -b HOST:PORT` finds this problem if you run it on the client's machine.

**Kafka** does the same, and its setting is `advertised.listeners`. If there are clients both inside
and outside of Docker, give the broker
[a listener for each network](../docs/configuration.md#addresses).

## Two of three brokers are down

*"Each of my three brokers has a copy of the topic. One still runs, so why can I not write?"*

The copies of a partition are its [replicas](../docs/glossary.md#replication). One of them, the
*leader*, serves the clients. By default (`acks=all`), a write waits for all *in-sync* replicas:
those that keep up with the leader. If there are fewer than the topic's `min.insync.replicas`, the
leader refuses the write. This cell tries three values, with **one** broker down:
"""

# %%
if earlier := globals().get("cluster"):  # from an earlier run of this cell
    earlier.close()
cluster = BrokerCluster()
with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as cluster_admin:
    for needed in (1, 2, 3):
        topic = NewTopic(
            f"needs-{needed}",
            replica_assignments={0: [1, 2, 3]},  # broker 1 is the leader
            configs={"min.insync.replicas": str(needed)},
        )
        cluster_admin.create_topics([topic])

cluster.brokers[3].stop()
for needed in (1, 2):
    print(f"min.insync.replicas={needed}:", result := write(cluster, f"needs-{needed}", "apples"))
    assert result == "stored"

REFUSED = "Broker: Not enough in-sync replicas"
wait_until(lambda: write(cluster, "needs-3", "apples", {"retries": 0}) == REFUSED)
print("min.insync.replicas=3:", REFUSED)

# %% [markdown]
"""
That is why 2 is the usual value: each record has two copies, and one broker may fail. Now a
**second** broker fails. Predict whether `min.insync.replicas=1` keeps its topic working.
"""


# %%
def can_read(topic):
    options = {"bootstrap.servers": cluster.brokers[1].bootstrap_servers, "log_level": 0}
    consumer = confluent_kafka.Consumer({**options, "group.id": "-", "enable.auto.commit": False})
    consumer.assign([confluent_kafka.TopicPartition(topic, partition=0, offset=0)])
    record = consumer.poll(2)
    consumer.close()
    return record is not None and record.error() is None


cluster.brokers[2].kill()
for needed in (1, 2):
    result = write(cluster, f"needs-{needed}", "figs", {"message.timeout.ms": 2000})
    print(f"min.insync.replicas={needed}:", result)
    assert result != "stored"

wait_until(lambda: not can_read("needs-2"))
print("reads have stopped, too")

# %% [markdown]
"""
It does not. The leader waits for broker 2 until the [controller](../docs/glossary.md#cluster)
removes it from the in-sync replicas. But these three brokers elect the controller among themselves,
and **that needs a majority**: two of three. Broker 1 cannot tell whether the others are down, or
are working without it. So after a few seconds, it also stops serving reads.

**The cure.** Bring back a second broker, preferably the one that failed last:
"""

# %%
cluster.brokers[2].start()
print("write:", result := write(cluster, "needs-2", "pears"))
print("read: ", values := values_in("needs-2", cluster))
assert (result, values[0], values[-1]) == ("stored", "apples", "pears")

# %% [markdown]
"""
No acknowledged record is lost. You may also find the figs: a timeout does not mean that a record
was not stored. To keep writing after two failures, you need five nodes that elect the controller,
and four replicas with `min.insync.replicas=2`.

**Kafka** also stops these writes if its three brokers are its controllers. But the last broker
keeps serving reads, and writes with `acks=1`, for the partitions that it already leads. Large
clusters have separate controllers. While a majority of those runs, `min.insync.replicas` alone
decides. Chapters [8](08_replication.ipynb) and [9](09_controller.ipynb) explain both rules.

## Why Kafka is fast

*"Kafka writes every record to a disk. Why is it not slow?"*

For writes, other chapters measure the reasons. A broker only appends to files, and
[many records share one flush](01_a_log_is_a_file.ipynb#the-full-broker) to the disk. Producers send
[batches of records](05_producing.ipynb#why-producers-send-batches), which the broker
[stores as they are](03_a_batch_byte_by_byte.ipynb#the-full-broker-batches-stay-as-they-are).
Partitions spread this work over many brokers.

For reads, there are two more. This cell serves a consumer in the slow way: it reads a file from the
disk into the program, and writes it to a socket.
"""

# %%
SIZE = 50_000_000
segment = disk_directory() / "segment.log"
with open(segment, "wb") as file:
    file.write(os.urandom(SIZE))
    os.fsync(file.fileno())
    if hasattr(os, "posix_fadvise"):  # Linux can drop a file from its memory
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class CountingFile(io.FileIO):
    copied = 0

    def read(self, size=-1):
        data = super().read(size)
        self.copied += len(data)
        return data


def read_from_disk():
    """Return how many bytes this process has read from disks. Only Linux tells us."""
    counters = Path("/proc/self/io")
    return int(counters.read_text().split("read_bytes:")[1].split()[0]) if counters.exists() else 0


def serve(title, send):
    """Send the file to a consumer; return how many bytes have passed through the sender."""
    ours, theirs = socket.socketpair()
    with theirs, ThreadPoolExecutor(1) as thread, ours, CountingFile(segment) as file:
        received = thread.submit(sum, iter(lambda: len(theirs.recv(1 << 18)), 0))
        began, before = time.perf_counter(), read_from_disk()
        send(file, ours)
        took_ms = (time.perf_counter() - began) * 1000
    assert received.result() == SIZE
    disk_mb, copied_mb = (read_from_disk() - before) / 1e6, file.copied / 1e6
    print(f"{title:20} {took_ms:3.0f} ms, {disk_mb:2.0f} MB from disk, {copied_mb:2.0f} MB copied")
    return file.copied


def copy(file, connection):
    while data := file.read(1 << 16):
        connection.sendall(data)


assert serve("the slow way:", copy) == SIZE

# %% [markdown]
"""
**The cure** is to leave the work to the operating system:

- It keeps recently used parts of files in free memory, the **page cache**. A consumer that keeps up
  reads what was just written, so it does not need the disk.
- With `sendfile`, it passes bytes from the page cache straight to the socket. This **zero-copy**
  saves two copies: into the program, and out of it. It works because records have the same format
  in the file and on the network.
"""

# %%
serve("from the page cache:", copy)
copied = serve("with zero-copy:", lambda file, connection: connection.sendfile(file))
assert copied == 0 or not hasattr(os, "sendfile")

# %% [markdown]
"""
Your times will differ. On macOS and Windows, the first cell has also read from the page cache, and
on Windows, Python imitates `sendfile` by copying.

**Kafka** relies on both, so leave most of a broker's memory to the page cache. With TLS there is no
zero-copy, because the broker has to encrypt the bytes. minikafka reads each batch once in any case,
to verify its checksum.

## What to remember

- A committed offset wins over `auto.offset.reset`. To replay, reset the group's offsets.
- Start at `earliest`, and commit only after processing. Most clients' defaults skip records.
- Retention deletes whole segments, every few minutes. Deleting records does not reset offsets.
- A large record has to pass the limits of both the producer and the topic.
- Spreading a hot key gives up its order.
- Clients write to the advertised address, and not to the bootstrap address.
- Three brokers tolerate one failure, and not two.

For other symptoms, see [Something is broken](../docs/troubleshooting.md).

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** A partition has the offsets 0 to 99, and a group has committed offset 40. You delete the
records before offset 70. At which offset does the group continue with `earliest`?
"""

# %%
offset = ...  # your answer

check("16.1", offset)

# %% [markdown]
"""
<details><summary>Solution</summary>

The committed offset is outside the log, so `auto.offset.reset` chooses the oldest record:

```python
offset = 70

check("16.1", offset)
```
</details>

**2.** A topic gets a small record every minute. Its `retention.ms` is one day, and `segment.ms` has
its default of seven days. About how many days can a record stay?
"""

# %%
days = ...  # a whole number

check("16.2", days)

# %% [markdown]
"""
<details><summary>Solution</summary>

The first record of a segment stays until the last one, which comes seven days later, is a day old:

```python
days = 7 + 1

check("16.2", days)
```
</details>
"""
