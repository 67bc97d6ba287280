# %% [markdown]
"""
# 6. Consuming: offsets and long polling

> **How does a consumer learn of new records?**

![A cluster, with the consumers in orange](figures/06.svg)

**At the end of this chapter,** a real consumer reads from your broker, and gets each new record as
soon as it is stored. Your own code then does all that you saw at the start of chapter 1.

In many message queues, reading a message removes it. In a log, records stay where they are, and
each consumer only remembers the offset at which it continues.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import BLUE, GREEN, GREY, ORANGE, RED
    from minikafka.tutorials.support.workshop import (
        MyBroker,
        begin_chapter,
        check,
        check_chapter,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

# %% [markdown]
"""
## Waiting for new records

A consumer sends Fetch requests with an offset, and the broker returns the records from there on.
What should it do at the end of the log? If it asks again every second, it gets new records up to a
second late. If it asks a thousand times per second, it keeps the broker busy for nothing.

Kafka's answer is [long polling](../docs/glossary.md#protocol): the broker does not respond until
there is a new record, or until the consumer has waited for a maximum time. Python has a tool for
this, `threading.Condition`. It is a lock on which threads can wait for each other:
"""

# %%
log, changed = [], threading.Condition()


def append(record):
    with changed:
        log.append(record)
        changed.notify_all()


def fetch(offset, max_wait_s):
    """Return the records from this offset on. If there are none yet, wait for a change."""
    with changed:
        if offset == len(log):
            changed.wait(max_wait_s)
        return log[offset:]


append("apples")
threading.Timer(0.5, append, ["figs"]).start()
print(fetch(0, max_wait_s=5))
print(fetch(1, max_wait_s=5))

# %% [markdown]
"""
The second call waits for half a second, and returns as soon as there is a record. `wait` releases
the lock while it waits. Otherwise `append` could never get it.

How much better is this than asking again and again? A thread appends records that contain the
current time, and a consumer measures how late it gets them:
"""


# %%
def append_slowly(count):
    for _ in range(count):
        time.sleep(random.uniform(0.02, 0.1))
        append(time.perf_counter())


def measure(pause_s, max_wait_s, count=20):
    """Return the mean delay in ms, and the number of requests per second."""
    offset, delays, requests, began = len(log), [], 0, time.perf_counter()
    with ThreadPoolExecutor() as threads:  # waits for its thread, also after an interrupt
        threads.submit(append_slowly, count)
        while len(delays) < count:
            records = fetch(offset, max_wait_s)
            requests += 1
            offset += len(records)
            delays += [(time.perf_counter() - record) * 1000 for record in records]
            time.sleep(pause_s)
    return sum(delays) / count, requests / (time.perf_counter() - began)


methods = {f"every {pause} ms": (pause / 1000, 0) for pause in (200, 50, 10, 2)}
methods["long polling"] = (0, 0.5)

results = {name: measure(*method) for name, method in methods.items()}
for name, (delay, requests) in results.items():
    print(f"{name:13} {delay:6.2f} ms late, {requests:6.1f} requests per second")

figure, axes = plt.subplots(figsize=(7, 3.4))
for name, (delay, requests) in results.items():
    axes.loglog(requests, delay, "o", color=GREEN if name == "long polling" else GREY, markersize=9)
    axes.annotate(f"  {name}", (requests, delay), va="center", fontsize=9)
axes.set(xlabel="requests per second", ylabel="delay of a record (ms)")
axes.margins(x=0.35, y=0.2)
axes.grid(alpha=0.3)

# %% [markdown]
"""
With long polling, records arrive at once, and the consumer sends only one request per record.

## Your broker: Fetch and ListOffsets
"""

# %%
begin_chapter(6)

# %% [markdown]
'''
### Your turn: Fetch

```py
FETCH_REQUEST = layout("""
    follower:int32 max_wait_ms:int32 min_bytes:int32=1 max_bytes:int32=1000000 isolation:int8=0
    topics:[ topic:string partitions:[ partition:int32 offset:int64 max_bytes:int32=1000000 ] ]""")
FETCH_RESPONSE = layout("""
    throttle_ms:int32=0 topics:[ topic:string partitions:[ partition:int32 error:int16
        high_watermark:int64 last_stable_offset:int64 aborted_count:int32=0 entries:bytes
    ] ]""")
```

The given `read_logs(request)` returns the response with what the logs have at this moment:

```py
def read_logs(request: Fields) -> Fields:
    """Return the response to a Fetch request with the entries that the logs have now."""

    def answer(topic: str, wanted: Fields) -> Fields:
        log = open_log(topic, wanted.partition)
        error = NO_ERROR if 0 <= wanted.offset <= log.next_offset else OFFSET_OUT_OF_RANGE
        entries, end = log.read(wanted.offset, wanted.max_bytes), log.next_offset
        return Fields(error=error, high_watermark=end, last_stable_offset=end, entries=entries)

    return for_each_partition(request, answer)
```

Your `Log.read` returns the bytes of the file. They are in Kafka's format, so the broker does not
look at the records. If the offset is in the middle of a batch, the client skips the records before
it. Consumers can read up to the [high watermark](../docs/glossary.md#log). In your broker this is
the end of the log, and chapter 8 shows why there must be a limit. (`last_stable_offset` is for
transactions, which your broker does not have.)

```py
def fetch(request: Fields) -> Fields:
    """Return the requested entries as soon as there are any, or nothing after max_wait_ms."""
    ...
```

This is long polling. A consumer asks for several partitions at once, and most of them may stay
empty for hours. Your function already runs inside `with changed`, and `store` calls
`changed.notify_all()` after each batch. `changed.wait_for(function, seconds)` waits until the
function returns true, or until the time is up.

### Your turn: where to start

A new consumer does not know any offset. It wants to start with the first record, with the next new
one, or with the records since a certain time. It asks with a ListOffsets request, which the given
`list_offsets` passes on to you:

```py
def find_offset(log: Log, time_ms: int) -> int:
    """Return the offset of the first batch with a record from this time or later; otherwise -1.

    The time can also be EARLIEST, for the start of the log, or LATEST, for its end.
    """
    ...
```

The header of a batch has `first_time_ms` and `last_time_ms`, and `log.file` has the batches. A
consumer that starts at the end waits for the next record, so it needs the offset of that one.

<details><summary>Solution</summary>

```py
def fetch(request: Fields) -> Fields:
    """Return the requested entries as soon as there are any, or nothing after max_wait_ms."""

    def has_news() -> bool:
        found = [each for topic in read_logs(request).topics for each in topic.partitions]
        return any(each.entries or each.error for each in found)

    changed.wait_for(has_news, request.max_wait_ms / 1000)
    return read_logs(request)
```

```py
def find_offset(log: Log, time_ms: int) -> int:
    """Return the offset of the first batch with a record from this time or later; otherwise -1.

    The time can also be EARLIEST, for the start of the log, or LATEST, for its end.
    """
    if time_ms in (EARLIEST, LATEST):
        return 0 if time_ms == EARLIEST else log.next_offset
    batches = read_entries(log.file)
    return next((at for at, batch in batches if header_of(batch).last_time_ms >= time_ms), -1)
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("fetch", "find_offset")
```
</details>
'''

# %%
check_chapter(6, must_pass="all")

# %% [markdown]
"""
## A real client reads

Your broker now serves both sides. confluent-kafka writes ten records, and two consumers read them:
"""

# %%
my_broker = MyBroker()
options = {"bootstrap.servers": my_broker.bootstrap_servers, "log_level": 0}
producer = confluent_kafka.Producer({**options, "linger.ms": 0})
for number in range(10):
    producer.produce("orders", f"order {number}", partition=0)
    producer.flush(10)


def new_consumer(offset):
    """Return a consumer that continues at this offset."""
    consumer = confluent_kafka.Consumer(
        {**options, "group.id": "unused", "enable.auto.commit": False}
    )
    consumer.assign([confluent_kafka.TopicPartition("orders", 0, offset)])
    return consumer


for offset in (0, 7):
    consumer = new_consumer(offset)
    print([record.value().decode() for record in consumer.consume(3, timeout=10)])
    consumer.close()

# %% [markdown]
"""
They do not influence each other, because the broker does not remember what a consumer has read.
(confluent-kafka insists on a group name. Groups are the topic of the next chapter.)

A third consumer starts at the end of the log. Long polling lets it wait there for new records:
"""

# %%
consumer = new_consumer(0)
partition = confluent_kafka.TopicPartition("orders", 0)
first, end = consumer.get_watermark_offsets(partition, timeout=10)  # two ListOffsets requests
print(f"the first offset is {first}, and the next new one is {end}")
consumer.assign([confluent_kafka.TopicPartition("orders", 0, end)])
consumer.poll(1)  # finds nothing yet

for number in (10, 11, 12):
    began = time.perf_counter()
    producer.produce("orders", f"order {number}", partition=0)
    record = consumer.poll(10)
    print(f"{record.value().decode()} arrives after {(time.perf_counter() - began) * 1000:.1f} ms")
consumer.close()

# %% [markdown]
"""
In a terminal, `kcat -C -b 127.0.0.1:9092 -t orders` prints all records, and waits for new ones.

## At least once or at most once

A consumer has to continue at the right offset after a crash, so it saves its offset. It also does
something with each record: it charges a credit card, for example. Which of the two should come
first? This consumer crashes between the two steps, at offset 5, and starts again:
"""


# %%
def run(saved, saves_first, crashes_at=None):
    """Process the records up to offset 9, and return the offsets of those that were processed."""
    consumer = new_consumer(saved["offset"])
    processed = []

    def save(record):
        saved["offset"] = record.offset() + 1

    def process(record):
        processed.append(record.offset())

    first, second = (save, process) if saves_first else (process, save)
    while saved["offset"] < 10:
        record = consumer.poll(10)
        first(record)
        if record.offset() == crashes_at:
            break
        second(record)
    consumer.close()
    return processed


runs = []
for saves_first in (False, True):
    saved = {"offset": 0}  # in a file or a database, so that it survives the crash
    before = run(saved, saves_first, crashes_at=5)
    after = run(saved, saves_first)
    runs.append((before, after))

figure, axes = plt.subplots(figsize=(8, 2.6))
for row, (before, after) in enumerate(runs):
    axes.plot(before, [row + 0.12] * len(before), "o", color=BLUE, markersize=11)
    axes.plot(after, [row - 0.12] * len(after), "o", color=ORANGE, markersize=11)
    for offset in range(10):
        times = [*before, *after].count(offset)
        if times != 1:
            text = "twice" if times else "never"
            axes.text(offset, row + 0.33, text, ha="center", color=RED)
axes.set_yticks([0, 1], ["process, then save", "save, then process"])
axes.set(ylim=(-0.5, 1.7), xticks=range(10), xlabel="offset of the processed record")
axes.set_title("Processed before the crash (blue) and after it (orange)", fontsize=10)
axes.spines[["left", "right", "top"]].set_visible(False)

# %% [markdown]
"""
| order | after a crash | name |
|---|---|---|
| process, then save the offset | a record can be processed twice | **at least once** |
| save the offset, then process | a record can be lost | **at most once** |

There is no third order. If each record must have its effect exactly once, the program has to
recognise repeated records. For example, it can store the offset together with the result, in one
database transaction. Most programs use *at least once*.

In the next chapter, consumers save their offsets in your broker.

## The full broker

- **Waiting without threads.** In your broker, each waiting consumer occupies a thread, and each new
  record wakes all of them. The full one stores the request, and continues with it when one of its
  partitions has new records (`broker/handlers/fetch.py::Fetch.park`). So thousands can wait.
- **Larger responses.** With `min_bytes`, a consumer lets the broker wait for more than one record.
  This saves requests, and delays records, like `linger.ms` of a producer.
- **Sending from the file.** The full broker reads the batches once, to verify their checksums. For
  a large response, the operating system then sends them from the file to the socket (`sendfile`,
  `broker/log/segment.py::FileSlice`), so they need no memory while a slow consumer receives them.
  Apache Kafka skips the verification, and never reads them itself: this is called *zero-copy*.
- **An index for times.** To find a time, your `find_offset` reads the file from its start. The
  full broker has a second [index](../docs/glossary.md#log) for this.

## What to remember

- Reading does not remove records. The position of a consumer is an offset.
- With long polling, the broker responds as soon as there is a new record.
- Process, then save the offset: at least once. Save the offset, then process: at most once.

## In Apache Kafka

- **Consumers pull.** The broker never pushes records, so each consumer reads at its own pace. By
  default, a Fetch request waits up to 500 ms for the first byte (`fetch.max.wait.ms`,
  `fetch.min.bytes`).
- **Offsets are saved automatically, every 5 s** (`enable.auto.commit`). In the Java client, this is
  at least once if you finish all records before the next `poll`. confluent-kafka saves them in the
  background, even for a record that you are still processing, so a crash can lose it. Both also
  save them in `close`, even if the last record has failed. To be safe, turn this off and commit
  after processing. minikafka's client differs, because a request for more records does not prove
  that the earlier ones are finished: they may still wait in a list, or in a pool of threads. It
  saves only the offsets of records that your program has passed to `acknowledge`.
- **Without a saved offset, a consumer starts at the end** (`auto.offset.reset=latest`), and never
  gets the earlier records. minikafka's client starts at the oldest one.
  [Chapter 16](16_everyday_problems.ipynb#records-that-are-never-processed) shows both losses.
- **Zero-copy needs plain connections.** With TLS, the broker has to read the records to encrypt
  them.
- **A search by time finds a record**, even in the middle of a batch. Your `find_offset` returns the
  start of that batch, so a consumer may also get a few older records.

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** For an hour, there are no new records. A consumer uses long polling and waits for at most
500 ms. How many Fetch requests does it send in this hour?
"""

# %%
requests = ...  # your answer

check("6.1", requests)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
requests = 60 * 60 * 2

check("6.1", requests)
```

With a longer wait, there would be fewer. But then the consumer would notice a broken connection
later.
</details>

**2.** A consumer saves its offset only after every tenth record: when it has processed the records
0 to 9, it saves offset 10. It crashes after it has processed record 27, and starts again. Which
records does it process twice?
"""

# %%
processed_twice = ...  # your answer, such as {1, 2, 3}

check("6.2", processed_twice)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
processed_twice = {20, 21, 22, 23, 24, 25, 26, 27}

check("6.2", processed_twice)
```

The last saved offset is 20. Real consumers save their offset every few seconds, so after a crash
they can repeat thousands of records.
</details>

**3.** A consumer prefers few large responses. Write a `fetch` that waits until there are at least
`count` records from the offset on, but not longer than `max_wait_s`. `changed.wait_for(function,
seconds)` waits until the function returns true.
"""


# %%
def fetch_many(log, changed, offset, count, max_wait_s):
    """Return the records from the offset on. Wait until there are enough, or until time is up."""
    ...  # your code


check("6.3", fetch_many)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def fetch_many(log, changed, offset, count, max_wait_s):
    with changed:
        changed.wait_for(lambda: len(log) - offset >= count, max_wait_s)
        return log[offset:]


check("6.3", fetch_many)
```

When time is up, it returns the records that are there. Kafka does the same with `min_bytes`.
</details>
"""
