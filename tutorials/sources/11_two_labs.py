# %% [markdown]
"""
# 11. Queues and thread pools: two experiments

> **When does a queue help, and how many threads do its workers need?**

![A cluster, with the workers in orange](figures/11.svg)

**At the end of this chapter,** a service answers twice as many requests as it can process, and
loses none. You also know how many threads its workers need. You only need
[chapter 0](00_use_it.ipynb) for this.

**First, watch it for a minute.** Run `minikafka cluster --ui` in a terminal, open the address that
it prints, and choose the page [Flow](../docs/ui.md#flow). Follow the highlighted button, and look
for three answers: why does the backlog grow, why does the fourth member not help, and why are some
records done twice after a crash?

![The page Flow after a member has crashed](../docs/pictures/ui-flow.png)
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import BLUE, GREY, Broker
    from minikafka.tutorials.support.workshop import check, disk_directory
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import threading
import time
import uuid
from contextlib import nullcontext

from minikafka import Consumer, Pool, Producer, Worker
from minikafka.tutorials.labs.load_levelling import Plan, Run

# %% [markdown]
"""
## Load levelling: a queue for a burst of requests

A service can process 100 requests per second, but for two seconds it receives 200 per second. A
client waits for at most 0.7 s. `tutorials/labs/load_levelling.py::Run` tries two designs:

- **direct**: the service processes the request, and then responds.
- **queued**: the service writes the request to a topic and responds *accepted*. Consumers process
  the topic at their own speed.
"""

# %%
plan, curves = Plan(rate=200, seconds=2, timeout_s=0.7, work_ms=20), {}
for mode in ("direct", "queued"):
    with Broker() as broker:
        run = Run(plan, mode, broker.bootstrap_servers, disk_directory(), lambda *_: None)
        report = await run.measure()  # a notebook can await without an async function
    counts, curves[mode] = report.account, report.curves
    print(f"{mode}: {counts.sent} requests, {counts.answered} answered, {counts.lost} lost")

figure, panels = plt.subplots(1, 2, figsize=(9, 2.6), sharey=True, layout="constrained")
for axes, (mode, curve) in zip(panels, curves.items(), strict=True):
    times = [number * curve.interval_s for number in range(len(curve.depth))]
    axes.fill_between(times, curve.depth, color=BLUE)
    axes.set(title=mode, xlabel="seconds", ylabel="waiting requests")

# %% [markdown]
"""
In the direct design, requests wait longer and longer, and soon their clients give up. Some of these
requests are still processed, and the others are lost. In the queued design, each client gets its
response at once, and the consumers finish the work after the burst.

The queue does not make the service faster: the requests wait in a topic instead of in the clients.
This helps if the work can be done later, such as sending an e-mail. It does not help if the client
needs the result, or if there are always too many requests.

## Backpressure

**Backpressure** means that a slow receiver slows its sender down. A slow broker does that: the
producer's buffer fills up, and `send` waits. But a slow consumer does not slow down the producers,
which is the purpose of the queue. The lag can grow until the disk is full, or until unread records
are deleted for their age. So watch the lag. If it gets too long, add consumers, or refuse new
requests, for example with HTTP status 429.

## Work queues and pub/sub

The consumers above are one group, so each request goes to one of them. This is a **work queue**. If
several groups read the topic, each group gets every record. This is **publish/subscribe**, or
*pub/sub*. In Kafka, only the group ids make the difference. RabbitMQ offers both patterns with
another protocol, AMQP, which minikafka does not speak.

## How many threads do you need?

A consumer often spends most of its time waiting, for example for a database. While one thread
waits, others can process further records. *Little's law* says how many wait at the same time:

> **threads = requests per second × seconds that each one waits**

For 500 requests per second that each wait for 10 ms, this is 5 threads. To check it, we use
minikafka's `Worker`, which calls a function for each record of a consumer. With `Pool(5, 5)`, it
has at least and at most five threads.
"""

# %%
servers = Broker().bootstrap_servers


async def records_per_second(threads, wait_s):
    topic, count, starts = uuid.uuid4().hex, 20 * threads + 40, []
    async with Producer(bootstrap_servers=servers) as producer:
        for number in range(count):
            await producer.send(topic, b"order", key=b"%d" % number)

    def process(record):
        starts.append(time.perf_counter())
        time.sleep(wait_s)

    consumer = Consumer(topic, bootstrap_servers=servers, group_id=topic)
    async with Worker(consumer, process, concurrency=Pool(threads, threads)) as worker:
        await worker.run(until=lambda statistics: statistics.done >= count)
    return count / (starts[-1] + wait_s - starts[0])


sizes = [1, 2, 5, 10, 20, 50]
rates = [await records_per_second(size, wait_s=0.01) for size in sizes]

figure, axes = plt.subplots(figsize=(7, 3))
axes.plot(sizes, [size / 0.01 for size in sizes], "--", color=GREY, label="formula")
axes.plot(sizes, rates, "o-", color=BLUE, label="measured")
axes.set(xlabel="threads", ylabel="records per second")
_ = axes.legend()

# %% [markdown]
"""
Small pools are close to the formula. Larger ones fall behind, because each record also needs some
processor time. And the formula has two conditions:

- **The threads wait at the same time.** If all need the same connection or the same lock, a larger
  pool does not help.
- **The work is waiting, not computing.** Python lets only one thread compute at a time (the *global
  interpreter lock*). For computations, give the worker `Processes(4)` instead of a pool.

[Lab 2](../docs/labs/workers.md) measures these cases.

## Races and locks

Threads share their variables, and a thread can be interrupted between any two lines. Here, two
threads each sell one of ten apples. The cell forces an order that is otherwise rare: thread B runs
after A has read the stock, and before A writes it.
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
**lock**, so B waits at `with lock` until A has written. A function that runs in a pool needs a lock
for all data that its calls share.

## Dead letter topics: records that cannot be processed

A record that always fails is a *poison pill*: a consumer that crashes on it restarts at the same
offset, and crashes again. With `dead_letter_topic="mail.dead"`, a `Worker` writes such a record to
this topic after its last attempt, with the error in its headers, and continues with the next one.

## What to remember

- A queue helps with short bursts, if the work can be done later. It does not add capacity.
- threads = requests per second × seconds that each one waits. For computations, use processes.
- Threads that change the same data need a lock.

## In Apache Kafka

- **No `Worker`.** Kafka's consumer leaves threads and dead letters to you. If it feeds a pool,
  `pause` its partitions while the pool is full.
- **A pool needs manual commits.** By default, the consumer commits what `poll` has returned, even
  if the pool has not finished it. A crash then loses these records. Commit only up to the first
  unfinished record of each partition, as `Worker` does.

## Exercises

**1.** A service can process `capacity` requests per second. For some seconds, it receives `rate`
requests per second, which wait in a topic. How long after the burst has it processed all of them?
"""


# %%
def seconds_to_catch_up(rate, seconds, capacity): ...  # your code


check("11.1", seconds_to_catch_up)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def seconds_to_catch_up(rate, seconds, capacity):
    return max(0, rate - capacity) * seconds / capacity


check("11.1", seconds_to_catch_up)
```

In the experiment above, this is 2 seconds. Compare it with the picture.
</details>

**2.** How many threads does a consumer need? Return a whole number.
"""


# %%
def threads_needed(requests_per_second, wait_s): ...  # your code


check("11.2", threads_needed)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
import math


def threads_needed(requests_per_second, wait_s):
    return math.ceil(round(requests_per_second * wait_s, 6))  # 0.1 + 0.2 is more than 0.3


check("11.2", threads_needed)
```

Add one or two, because each record also needs time for other work.
</details>

**3.** A `Worker` keeps the order of records with the same *key*. A topic has five records with the
same key, and the pool has five threads. How many of them are busy at the same time?
"""

# %%
busy_threads = ...  # your answer

check("11.3", busy_threads)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
check("11.3", 1)
```

A record starts only when the previous one with its key is finished. So a pool needs many keys.
</details>
"""
