# %% [markdown]
"""
# 11. Queues and thread pools: two experiments

This chapter answers two practical questions. Does a queue help a service that receives more
requests than it can process? And how many threads does a consumer need?

Each question has a short experiment here, and a full version: `minikafka lab load-levelling` (4
minutes) and `minikafka lab workers` (an hour, or a few minutes with `--scale 0.01`).
`minikafka lab cluster` shows the failover of the previous chapters.
"""

# %%
try:
    import confluent_kafka
    import kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.classroom import BLUE, GREEN, GREY, ORANGE, Broker
    from minikafka.tutorials.pictures import show_system
    from minikafka.tutorials.workshop import check
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install -e '.[notebooks]'") from None

import inspect
import os
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from pathlib import Path

broker = Broker()
show_system("workers")

# %% [markdown]
"""
## Load levelling: a queue for a burst of requests

A service can process 100 requests per second, but for two seconds it receives 200 per second. A
client waits for at most 0.7 s. There are two designs:

- **direct**: the service processes the request, and then responds.
- **queued**: the service writes the request to a topic and responds *accepted*. Consumers process
  the topic at their own speed.

`tutorials/labs/load_levelling.py::Run` starts the service, the clients and the consumers as
separate processes, and checks the result of each request.
"""

# %%
from minikafka.tutorials.labs.load_levelling import Plan, Run

plan = Plan(rate=200, seconds=2, timeout_s=0.7, work_ms=20)


async def measure(mode, plan):
    lab_broker, directory = Broker(), Path(tempfile.mkdtemp())
    try:
        run = Run(plan, mode, lab_broker.bootstrap_servers, directory, lambda *_: None)
        return await run.measure()
    finally:
        lab_broker.close()


reports = {mode: await measure(mode, plan) for mode in ("direct", "queued")}
for mode, report in reports.items():
    account = report.account
    print(
        f"{mode}: {account.sent} requests, {account.answered} responses in time, "
        f"{account.finished} processed, {account.lost} lost"
    )

# %%
figure, axes = plt.subplots(2, 2, figsize=(10, 4.6), sharex=True, layout="constrained")
for column, (mode, report) in enumerate(reports.items()):
    curves = report.curves
    times = [index * curves.interval_s for index in range(len(curves.depth))]
    rates, depth = axes[0][column], axes[1][column]
    for values, color, label in (
        (curves.offered_per_s, GREY, "requests"),
        (curves.answered_per_s, BLUE, "responses in time"),
        (curves.finished_per_s, GREEN, "processed"),
    ):
        rates.step(times, values, color=color, where="post", label=label)
    rates.axhline(plan.capacity, color=GREEN, linestyle=":")
    depth.fill_between(times, curves.depth, color=BLUE, alpha=0.4)
    rates.set(title=mode, ylabel="per second")
    depth.set(xlabel="seconds", ylabel="waiting requests")
axes[0][0].legend(fontsize=8)
axes[0][0].margins(x=0)

# %% [markdown]
"""
In both designs, the service processes as many requests as it can (green, near the dotted line). In
the direct design, requests wait longer and longer, and soon the clients are gone before the
response. In the queued design, each client gets a response immediately. The queue grows during the
burst, and the consumers process the rest afterwards. No request is lost.

The queue does not make the service faster: the requests wait in a log instead of in the clients.
This helps if the work can be done later, such as sending an email. It does not help if the client
needs the result, or if there are always more requests than the service can process.

## Backpressure

**Backpressure** means that a slow receiver slows its sender down, so that work does not pile up
between them. Kafka has it at both ends. If the broker is slow, the producer's buffer fills up
(`buffer.memory`), and `send` waits and finally fails (`max.block.ms`). And a consumer gets only
what it fetches. If it feeds a pool of threads, limit the records that wait for the pool: `pause`
the partitions when it is full, keep polling to stay in the group, and `resume` them later.

But there is none from consumers to producers: that is the purpose of the queue. The lag can grow
until the disk is full, or until retention deletes records that were never read. So watch the lag.
If the wait gets longer than your users accept, add consumers, or refuse new requests where they
arrive, for example with HTTP status 429.

## Work queues and pub/sub

The consumers above are one group, so each request goes to one of them. This pattern is a **work
queue**. If several groups read the topic, each group gets every record: one sends the email, and
another one updates the statistics. This is **publish/subscribe**, or *pub/sub*. In Kafka, only the
group ids make the difference (chapter 7).

Brokers such as RabbitMQ offer both patterns with another protocol, **AMQP** (Advanced Message
Queuing Protocol). Such a broker copies a message into a queue for each subscriber, and deletes it
when a consumer acknowledges it. Kafka keeps one log and an offset for each group, so a group can
read old records again. minikafka does not speak AMQP.

## How many threads do you need?

Now the records are in a topic, and a consumer has to process them. Often, most of this time is
spent waiting, for example for a database. While one thread waits, others can process further
records. The number of threads that are waiting at the same time is:

> **threads = requests per second × seconds that each one waits**

For 500 requests per second that each wait for 10 ms, this is 500 × 0.01 = 5 threads. (This formula
is known as *Little's law*.)

To check it, the next cell uses minikafka's `Worker`, which calls a function for each record.
`Pool(5, 5)` processes the records in five threads, and `Pool(5, 10)` uses up to ten when five are
not enough.
"""

# %%
from minikafka import Consumer, Inline, Pool, ThreadPerRecord, Worker


def fill(topic, count):
    """Write records with different keys."""
    producer = confluent_kafka.Producer({"bootstrap.servers": broker.bootstrap_servers})
    for number in range(count):
        producer.produce(topic, b"%d" % number, key=b"%d" % number)
    producer.flush(10)


async def records_per_second(topic, concurrency, count, wait_s):
    times = []  # when the processing of each record started

    def wait(record):
        times.append(time.perf_counter())
        time.sleep(wait_s)

    fill(topic, count)
    consumer = Consumer(
        topic,
        bootstrap_servers=broker.bootstrap_servers,
        group_id=f"workers of {topic}",
        auto_offset_reset="earliest",
    )
    async with Worker(consumer, wait, concurrency=concurrency) as worker:
        await worker.run(until=lambda statistics: statistics.done >= count)
    return count / (times[-1] + wait_s - times[0])


WAIT_S = 0.01
sizes = [1, 2, 5, 10, 20, 50]
pools = [
    await records_per_second(f"pool-{size}", Pool(size, size), 20 * size + 40, WAIT_S)
    for size in sizes
]
inline = await records_per_second("inline", Inline(), 60, WAIT_S)
threads = await records_per_second("threads", ThreadPerRecord(20), 400, WAIT_S)
for size, rate in zip(sizes, pools, strict=True):
    print(f"{size:2} threads: {rate:5.0f} records per second; formula: {size / WAIT_S:5.0f}")

# %%
figure, axes = plt.subplots(figsize=(7, 3.2))
axes.plot(sizes, [size / WAIT_S for size in sizes], "--", color=GREY, label="formula")
axes.plot(sizes, pools, "o-", color=BLUE, label="thread pool")
axes.plot([20], [threads], "s", color=ORANGE, label="a new thread for each record, up to 20")
axes.axhline(inline, color=GREY, linestyle=":", label="no additional threads")
axes.set(xlabel="threads", ylabel="records per second", xscale="log", yscale="log")
axes.set_xticks(sizes, labels=sizes)
axes.set_title("Records that wait for 10 ms", fontsize=10)
axes.legend(fontsize=8)
axes.grid(alpha=0.3)

# %% [markdown]
"""
For small pools, the measurement is close to the formula. With more threads, it falls behind the
formula, because each record also needs some processor time. When the processor is busy, more
threads do not help. Where this happens depends on your machine and on its other programs.

## The original experiment: 5,000 requests per second

minikafka began with this question: 5,000 requests arrive per second, and each consists of five
sub-tasks. Is it best to process them in a single thread, to start five threads for each request, or
to use a pool of 5 to 10 threads?

The question comes from an experiment that is older than this broker, in which the work of a request
was to print lines. We call it *the original experiment*. Its
[results](../docs/labs/workers.md#the-original-experiment) favoured threads under a heavy load. Here
we repeat it with more kinds of work, to see when that holds.

`minikafka lab workers` measures it for requests that wait for 1 ms, compute, or print 1,000 lines.
The table shows the mean time in ms from the arrival of a request until it is finished, in a short
burst. Compare the methods within a row. [Lab 2](../docs/labs/workers.md#results) has the machine,
the ranges of the figures, and the commands to repeat them.

<!-- measured: the heavy load -->

| work | records | single thread | five threads a record | pool | processes |
| --- | --: | --: | --: | --: | --: |
| printing | 200 | 385 | 2,164 | 2,956 | 206 |
| waiting | 500 | 274 | 377 | 25 | 181 |
| computing | 500 | 358 | 687 | 314 | 191 |

<!-- end -->

**Waiting: use a pool.** The formula gives 5,000 × 0.001 = 5 threads, and the pool has up to ten.
Five new threads per request do not help, because starting them takes time.

**Computing: a pool does not help.** The section after the next shows why.

**Printing: too many threads cost time.** The lab prints to the null device, where there is nothing
to wait for. Python's threads only take turns at each line, and each turn costs time. This table
shows the requests per second that pools of different sizes finish:

<!-- measured: the pools -->

| threads | waiting | printing |
| --- | --: | --: |
| 1 | 809 | 281 |
| 2 | 1,554 | 52 |
| 4 | 2,730 | 39 |
| 8 | 4,258 | 39 |
| 16 | 4,748 | 34 |
| 64 | 4,825 | 31 |

<!-- end -->

With only 100 requests per second, one thread finishes each request before the next one arrives.
**Under a light load, threads have nothing to gain**, and the original experiment agrees: it
measured 247 ms for a single thread, 252 ms for five new threads and 254 ms for the pool.

## Testing a guess: was the output slow?

The original experiment printed, too, and there threads *helped*: 3,041 ms for a single thread,
865 ms for five new threads and 801 ms for the pool, with 50,000 requests. Perhaps its output was
slow, so that its threads were waiting? `minikafka lab outputs` tests this guess with two simulated
slow outputs. The *console* takes one line at a time. The *network* takes lines from all threads at
once. Predict the result before you read the mean times in ms:

<!-- measured: the outputs -->

| output | records | single thread | five threads a record | pool |
| --- | --: | --: | --: | --: |
| null device | 10 | 31 | 155 | 259 |
| console | 10 | 965 | 1,028 | 1,286 |
| network | 10 | 964 | 236 | 395 |

<!-- end -->

The guess is only half right. On the console, the threads wait for each other, and gain nothing.
**Threads help only if they can wait at the same time.** The same holds for a database: if all
requests need the same connection or lock the same row, a larger pool does not help.

Our measurements cannot tell whether the threads of the original experiment waited at the same time
or computed on several cores.

## Threads or processes?

Python lets only one thread compute at a time. It must hold the *global interpreter lock* (GIL).
Processes have separate locks. This cell measures how many processors are busy, which is the used
processor time divided by the elapsed time:
"""


# %%
def compute(count):
    number = 1
    for _ in range(count):
        number = number * 31 % 1_000_003


COUNT = 1_500_000
PROGRAM = f"""
import time
{inspect.getsource(compute)}
print("ready", flush=True)
input()
began, used = time.time(), time.process_time()
compute({COUNT})
print(began, time.time(), time.process_time() - used)
"""


def busy_with_threads(threads):
    began, used = time.time(), time.process_time()
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(compute, [COUNT] * threads))
    return (time.process_time() - used) / (time.time() - began)


def busy_with_processes(processes):
    command = [sys.executable, "-c", PROGRAM]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    children = [subprocess.Popen(command, **pipes) for _ in range(processes)]
    for child in children:
        child.stdout.readline()  # wait until the process is ready
    with ThreadPoolExecutor(processes) as pool:  # start all at the same time
        lines = list(pool.map(lambda child: child.communicate("go\n")[0], children))
    began, ended, used = zip(*(map(float, line.split()) for line in lines), strict=True)
    return sum(used) / (max(ended) - min(began))


busy = {
    "1 thread": busy_with_threads(1),
    "4 threads": busy_with_threads(4),
    "4 processes": busy_with_processes(4),
}
figure, axes = plt.subplots(figsize=(6, 2.8))
bars = axes.bar(list(busy), list(busy.values()), color=[GREY, BLUE, ORANGE])
axes.bar_label(bars, fmt="{:.2f}", fontsize=8)
axes.axhline(1, color=GREY, linestyle=":")
axes.set(ylabel="busy processors")
axes.set_title(f"Computing on {os.cpu_count()} processors", fontsize=10)
axes.margins(y=0.15)

# %% [markdown]
"""
Threads never use more than one processor (the dotted line), so four threads do not compute faster
than one. Processes can use all processors. If other programs are running, all bars are lower.

With `Processes(4)` instead of a pool, a `Worker` processes the records in four processes.

## Races and locks

Threads share their variables, and the GIL does not keep a thread from being interrupted between two
lines. Here, two threads each sell one of ten apples. The cell forces an order that is otherwise
rare: thread B runs after A has read the stock, and before A writes it.
"""


# %%
def sell_two_apples(lock):
    stock, steps = {"apples": 10}, []

    def sell(name, interruption):
        with lock:
            apples = stock["apples"]
            steps.append(f"{name} reads {apples}")
            interruption()
            stock["apples"] = apples - 1
            steps.append(f"{name} writes {apples - 1}")

    def let_b_run():
        b.start()
        b.join(timeout=1)  # until B has finished, or is stuck

    b = threading.Thread(target=sell, args=("B", lambda: None))
    sell("A", let_b_run)
    b.join()
    return f"{', '.join(steps)}: {stock['apples']} apples are left"


print("without a lock:", sell_two_apples(nullcontext()))
print("with a lock:   ", sell_two_apples(threading.Lock()))

# %% [markdown]
"""
Without a lock, A overwrites the result of B, and one sale is lost. This is a **race condition**:
the result depends on the order in which the threads run. Only one thread at a time can hold a
**lock**, so B waits at `with lock` until A has written.

A function that runs in a pool needs a lock for all data that its calls share. Data that belongs to
one record key needs none, because a `Worker` never runs two records of a partition with the same
key at once (exercise 3).

## Dead letter topics: records that cannot be processed

A record that always fails is a *poison pill*: a consumer that crashes on it restarts at the same
offset, and crashes again. It must not block the records after it. The worker tries it again, and
then writes it to a **dead letter topic**, with the error in the headers. Any client can read this
topic:
"""


# %%
def process(record):
    if record.value == b"7":
        raise ValueError("7 is not allowed")


fill("mail", 10)
consumer = Consumer(
    "mail",
    bootstrap_servers=broker.bootstrap_servers,
    group_id="mail",
    auto_offset_reset="earliest",
)
async with Worker(
    consumer, process, dead_letter_topic="mail.dead", max_attempts=2, retry_backoff_ms=20
) as worker:
    await worker.run(until=lambda statistics: statistics.done + statistics.failed >= 10)

reader = kafka.KafkaConsumer(
    "mail.dead", bootstrap_servers=broker.bootstrap_servers, auto_offset_reset="earliest"
)
letter = next(iter(reader))
print(letter.value, dict(letter.headers))
reader.close()

# %% [markdown]
"""
## What to remember

- A queue helps with short bursts, if the work can be done later. It does not increase the capacity.
- threads = requests per second × seconds that each one waits. Use a pool of this size, with some
  reserve.
- More threads do not help if they wait for each other, and can make the work slower.
- For computations in Python, use processes. Under a light load, one thread is enough.
- Threads that change the same data need a lock.

## In Apache Kafka

- **No `Worker`.** Kafka's `KafkaConsumer` returns records and leaves the threads to you. It is not
  thread-safe. Use one consumer per thread, which needs a partition for each thread, or one consumer
  that feeds a pool.
- **A pool needs manual commits.** With `enable.auto.commit=true`, the default, the consumer commits
  what `poll` has returned, even if the pool has not finished it. A crash then loses these records.
  Commit only up to the first unfinished record of each partition, as `Worker` does.
- **No dead letter topic in the consumer.** Catch the error, write the record to such a topic, wait
  for the acknowledgement, and only then commit. Kafka Connect does it for sink connectors with
  `errors.deadletterqueue.topic.name`.
- **The length of the queue is the lag.** `kafka-consumer-groups.sh --describe` shows it for each
  partition of a group.

## Exercises

**1.** A service can process `capacity` requests per second. For some seconds, it receives `rate`
requests per second, which wait in a topic. How long after the burst has it processed all of them?
Complete the function.
"""


# %%
def seconds_to_catch_up(rate, seconds, capacity):
    """Return how long the consumers need after the end of the burst."""
    ...  # your code


check("11.1", seconds_to_catch_up)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def seconds_to_catch_up(rate, seconds, capacity):
    waiting = max(0, rate - capacity) * seconds
    return waiting / capacity


check("11.1", seconds_to_catch_up)
```

In the experiment above, this is (200 - 100) × 2 / 100 = 2 seconds. Compare it with the picture.
</details>

**2.** How many threads does a consumer need? Complete the function. Then use it to choose the size
of the pool for 200 requests per second that each wait for 50 ms.
"""


# %%
def threads_needed(requests_per_second, wait_s):
    """Return the number of threads, as a whole number."""
    ...  # your code


check("11.2", threads_needed)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
import math


def threads_needed(requests_per_second, wait_s):
    return math.ceil(round(requests_per_second * wait_s, 6))  # 0.1 + 0.2 is more than 0.3


check("11.2", threads_needed)
size = threads_needed(200, 0.05)
rate = await records_per_second(f"long-{size}", Pool(size, size), 200, 0.05)
print(f"{size} threads: {rate:.0f} per second")
```

The measured rate is slightly lower than 200, because each record also takes some time for other
work. So use one or two threads more.
</details>

**3.** The worker processes records with the same *key* in order, although it uses several threads.
A topic has five records with the same key, and the pool has five threads. How many of them are busy
at the same time?
"""

# %%
busy_threads = ...

check("11.3", busy_threads)

# %% [markdown]
"""
<details><summary>Solution</summary>

The worker starts a record only when the previous one with the same key is finished. Meanwhile, it
processes records with other keys (`client/work/partitions/ledger.py::WorkLedger`). Here there are
none:

```python
producer = confluent_kafka.Producer({"bootstrap.servers": broker.bootstrap_servers})
for number in range(5):
    producer.produce("one-key", b"%d" % number, key=b"always the same")
producer.flush(10)
consumer = Consumer(
    "one-key",
    bootstrap_servers=broker.bootstrap_servers,
    group_id="one-key",
    auto_offset_reset="earliest",
)
running, counts = [], []


def count_running(record):
    running.append(record)
    time.sleep(0.01)
    counts.append(len(running))
    running.remove(record)


async with Worker(consumer, count_running, concurrency=Pool(5, 5)) as worker:
    await worker.run(until=lambda statistics: statistics.done >= 5)
check("11.3", max(counts))
```
</details>
"""
