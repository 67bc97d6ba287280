# %% [markdown]
"""
# 1. A log is a file

> **Where does a broker keep its records?**

![A cluster, with the log in orange](figures/01.svg)

A message broker receives messages from some programs and delivers them to others. In chapters 1 to
8 you write one, which programs made for Apache Kafka can use. This chapter starts the finished
broker, takes it apart, and finds a file at its centre. Then you write the code for this file.

You need to know Python, but not Kafka. If you have never used a broker, begin with
[chapter 0](00_use_it.ipynb).
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import BLUE, GREEN, GREY, Broker
    from minikafka.tutorials.support.workshop import (
        begin_chapter,
        check,
        check_chapter,
        disk_directory,
        load_my_broker,
        start_small_broker,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import struct
import time
from io import BytesIO

# %% [markdown]
"""
## The finished broker

A [record](../docs/glossary.md#log) is a piece of data that a program wants to keep, such as an
order. Programs that write records are **producers**, and programs that read them are **consumers**.
A [topic](../docs/glossary.md#log) is a named collection of records, here `orders`. It is divided
into [partitions](../docs/glossary.md#log), such as `orders-0` and `orders-1`.

[small_broker.py](small_broker.py) is what you will have after chapter 8: one file that needs only
Python's standard library. This cell starts it, and writes four records with confluent-kafka, a
client made for Apache Kafka. Then it kills the broker, starts it again, and reads them:
"""

# %%
FRUIT = [b"apples", b"fig", b"blackcurrants", b"pears"]

small = start_small_broker()
options = {"bootstrap.servers": small.bootstrap_servers, "log_level": 0}  # do not log the crash
producer = confluent_kafka.Producer(options)
for fruit in FRUIT:
    producer.produce("orders", fruit, partition=0)
    producer.flush(10)  # waits until the broker has stored the record

small.kill()  # like kill -9
small.start()

consumer = confluent_kafka.Consumer({**options, "group.id": "kitchen"})
consumer.assign([confluent_kafka.TopicPartition("orders", partition=0, offset=0)])
for record in consumer.consume(len(FRUIT), timeout=20):
    print(f"record {record.offset()}: {record.value()}")
consumer.close()

# %% [markdown]
"""
The client works as it does with Kafka, and the records have survived the crash.

## Take it apart

Where were the records while the broker was not running? Look into its directory:
"""

# %%
for path in sorted(small.data_dir.glob("orders-*/*.log")):
    content = path.read_bytes()
    print(f"{path.relative_to(small.data_dir)}: {len(content)} bytes")
    for fruit in FRUIT:
        if fruit in content:
            print(f"    {fruit} is at byte {content.index(fruit)}")

# %% [markdown]
"""
There is no database. Each partition is a file, its *log*, and each record was appended to its end.
The rest of the broker is built around this file: it finds records in it (chapters 2 and 3), lets
clients write and read it (chapters 4 to 7), and copies it to other brokers (chapter 8).

The picture at the top shows a whole cluster. It returns in later chapters, with the chapter's part
in orange. You do not have to understand the other parts yet.

## An append-only log

A **log** is a list of records. New records are added at the end, and existing records never change.
The number of a record in its log, counted from 0, is its [offset](../docs/glossary.md#log).

Records have different lengths, so the file must say where each one ends. Kafka writes two numbers
before each record, its offset and its length. We call the result an *entry*, and the bytes after
the two numbers its *body*:

| offset | length | body |
|---|---|---|
| 8 bytes | 4 bytes | as many bytes as the length says |

`struct.pack` writes numbers as bytes. In `">qi"`, `q` is an integer of 8 bytes, `i` is one of 4
bytes, and `>` puts the most significant byte first, as Kafka does.
"""


# %%
def make_entry(offset, body):
    return struct.pack(">qi", offset, len(body)) + body


entries = [make_entry(offset, body) for offset, body in enumerate(FRUIT)]
for entry in entries:
    print(entry)

# %% [markdown]
"""
This is a file with the four entries:
"""

# %%
figure, axes = plt.subplots(figsize=(9, 1.6))
position = 0
for offset, entry in enumerate(entries):
    axes.barh(0, 12, left=position, color=GREY, edgecolor="white")
    axes.barh(0, len(entry) - 12, left=position + 12, color=BLUE, edgecolor="white")
    middle = position + 12 + len(FRUIT[offset]) / 2
    axes.text(middle, 0, FRUIT[offset].decode(), ha="center", color="white", fontsize=8)
    axes.text(position, 0.5, f"offset {offset}", fontsize=8)
    position += len(entry)
axes.set(yticks=[], xticks=[0, 18, 33, 58, 75], xlabel="position in the file (bytes)")
axes.set_title("grey: offset and length; blue: body", pad=18, fontsize=10)
axes.spines[["left", "right", "top"]].set_visible(False)

# %% [markdown]
"""
Each entry has two numbers. Its *offset* (2) counts records, and its *position* (33) counts bytes in
the file. Consumers ask for offsets, but files are read at positions. Chapter 2 converts one to the
other.

An append-only file has three advantages over a table or a tree. Every disk appends quickly. Readers
need no lock, because existing records do not change. And a reader has to remember only one number:
the offset of the next record.

## Crashes

A program can crash at any moment, even in the middle of an entry. The file then ends like this:
"""

# %%
torn = b"".join(entries)[:-3]
torn[-14:]

# %% [markdown]
"""
The last length is 5, but only two bytes follow. This is a [torn write](../docs/glossary.md#log).
A program that reads the file must stop before it. Then it finds the records that were written
first, without a gap.

Which records survive a crash? This depends on where they are when it happens:

| the record is in | it survives a crash of the program | it survives a power failure |
|---|---|---|
| a buffer of the program, after `file.write` | no | no |
| the operating system's **page cache**, after `file.flush` | yes, even after `kill -9` | no |
| the disk, after `os.fsync` | yes | yes |

A broker confirms to the producer that it has stored a record. The record is then **acknowledged**.
Your broker does this only after `os.fsync`, so an acknowledged record survives both kinds of crash.

On a Mac, `os.fsync` only hands the record to the drive, which may keep it in its own cache and lose
it in a power failure. `fcntl.fcntl(file, fcntl.F_FULLFSYNC)` also flushes that cache, and takes
much longer. minikafka uses it there. For this course, `os.fsync` is enough on every system.

## Your broker: a log

You write your broker in one file, `my_broker.py`, and each chapter up to chapter 8 adds a part to
it. This cell creates the file in the directory of this notebook:
"""

# %%
begin_chapter(1)

# %% [markdown]
'''
Open `my_broker.py` in an editor beside the notebook. In JupyterLab, double-click it in the file
browser on the left, and drag its tab to the right edge of the window. Save the file before you run
a cell that uses it.

The routine code is given. The functions that hold the idea of a chapter are yours: they only have a
docstring and a `raise`. You may add imports and functions of your own. Later chapters add their
code to your file, and keep yours. You can still return to this chapter and run it again.

`ENTRY_START` packs and unpacks the two numbers before a body, and `ENTRY_START.size` is 12:

```py
ENTRY_START = struct.Struct(">qi")
```

A `Log` has its open `file`, its `size` in bytes, and the `next_offset`. The given method `advance`
updates both numbers. Later chapters extend it, so call it for every new entry:

```py
    def advance(self, offset: int, body: bytes) -> None:
        """Move the end of the log past an entry that is in the file."""
        self.size += ENTRY_START.size + len(body)
        self.next_offset = offset + 1
```

### Your turn: read and append

```py
def read_entries(file: BinaryIO) -> Iterator[tuple[int, bytes]]:
    """Yield the offset and the body of each entry, from the file's start up to a torn write."""
    ...
```

A file can end anywhere, even inside the two numbers; `read` then returns fewer bytes than you ask
for. Earlier calls may have left the file at any position. This is not a method, because the broker
also uses it for entries that come from the network.

```py
    def append(self, body: bytes) -> int:
        """Add an entry to the log, so that it survives a power failure, and return its offset."""
        ...
```

When `append` returns, the broker acknowledges the record. The table above says where the record
must be by then. Reading moves the position of the file, but a new entry belongs at the end.

The cell after the solution tests your file, and it does so with failures: it imitates a power
failure right after your `append`. It names the first problem, with a hint. Run it as often as you
like. In a terminal, `minikafka tutorial check 1 my_broker.py` does the same.

<details><summary>Solution</summary>

```py
def read_entries(file: BinaryIO) -> Iterator[tuple[int, bytes]]:
    """Yield the offset and the body of each entry, from the file's start up to a torn write."""
    file.seek(0)
    while len(start := file.read(ENTRY_START.size)) == ENTRY_START.size:
        offset, length = ENTRY_START.unpack(start)
        body = file.read(length)
        if len(body) != length:
            return
        yield offset, body
```

```py
    def append(self, body: bytes) -> int:
        """Add an entry to the log, so that it survives a power failure, and return its offset."""
        offset = self.next_offset
        self.file.seek(self.size)
        self.file.write(ENTRY_START.pack(offset, len(body)) + body)
        self.file.flush()
        os.fsync(self.file.fileno())
        self.advance(offset, body)
        return offset
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("read_entries", "Log.append")
```
</details>
'''

# %%
check_chapter(1, must_pass="all")

# %% [markdown]
"""
## Your log in use

`load_my_broker` imports your file, each time in its current state. This cell writes four records:
"""

# %%
my_broker = load_my_broker()
directory = disk_directory()
path = directory / "fruit.log"

log = my_broker.Log(path)
for body in FRUIT:
    print(log.append(body), body)

# %% [markdown]
"""
Now imagine a crash after any number of bytes. `read_entries` finds the first records, and never a
part of one:
"""

# %%
content = path.read_bytes()
for size in (75, 74, 60, 58, 40, 5):
    found = [body for _, body in my_broker.read_entries(BytesIO(content[:size]))]
    print(f"crash after {size:2} bytes: {found}")

# %% [markdown]
"""
## The full broker

minikafka is a complete broker, which the chapters call the *full broker*. The next cell starts one
in its own process and on a free port, and writes three records with the same client as before.
"""

# %%
broker = Broker()
producer = confluent_kafka.Producer(
    {
        "bootstrap.servers": broker.bootstrap_servers,
        "log_level": 0,  # do not log that the broker stops with this notebook
    }
)
for body in FRUIT[:3]:
    producer.produce("orders", body)
    producer.flush(10)

# %% [markdown]
"""
The broker stores the records in a file, in a directory named after the topic and the number of the
partition. Your function can read this file:
"""

# %%
with open(broker.data_dir / "orders-0" / "00000000000000000000.log", "rb") as file:
    for offset, body in my_broker.read_entries(file):
        print(f"offset {offset}: {len(body)} bytes, the last ones are {body[-14:]}")

# %% [markdown]
"""
The entries are the same. Only their bodies have more content, which is the topic of chapter 3.

The full broker differs from yours in the use of `fsync`. How long does it take on your disk?
"""


# %%
def seconds_per_call(function, count):
    began = time.perf_counter()
    for _ in range(count):
        function(b"x" * 100)
    return (time.perf_counter() - began) / count


with open(directory / "cached", "wb", buffering=0) as file:
    cached = seconds_per_call(file.write, 2000)
synced = seconds_per_call(log.append, 100)
print(f"page cache only: {cached * 1e6:.1f} µs; your log, with fsync: {synced * 1e6:.0f} µs")

counts = [1, 10, 100, 1000]
figure, axes = plt.subplots(figsize=(7, 3))
shared = [(synced + count * cached) / count * 1e6 for count in counts]
axes.loglog(counts, shared, "o-", color=BLUE, label="with fsync")
axes.axhline(cached * 1e6, color=GREEN, linestyle=":", label="page cache only")
axes.set(xlabel="records per fsync", ylabel="µs per record")
axes.set_title("The cost of an fsync, shared by 1 to 1,000 records", fontsize=10)
axes.legend()
figure.tight_layout()

# %% [markdown]
"""
The dotted line and the first point are measured, and the other points are computed from them. An
`fsync` is expensive for a single record, but **many records can share one**. While one `fsync` is
running, the full broker collects the new records of all producers, and the next `fsync` writes all
of them. The code is in `broker/replica/manager.py::ReplicaManager`, and
[the log, byte by byte](../docs/log.md) explains the details.

No `fsync` helps when the disk itself fails. This requires copies on other machines, which are the
topic of chapter 8.

## What to remember

- A log is a file to which records are appended. An offset counts records, and a position counts
  bytes.
- A crash can leave a torn write at the end of the file. The complete entries before it are valid.
- A record survives a power failure after `fsync`. This is expensive for one record, and cheap when
  many records share it.

## In Apache Kafka

- **No `fsync` before the acknowledgement.** By default, Kafka acknowledges a record that is only in
  the page cache, and lets the operating system write it later. It relies on copies on other brokers
  (chapter 8). minikafka waits for `fsync`, so that a single broker is safe, too.
- **Speed.** Appending is one of the reasons
  [why Kafka is fast](16_everyday_problems.ipynb#why-kafka-is-fast).

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** A log contains the records `b"tea"`, `b"coffee"` and `b"milk"`. At which position does the
entry with offset 2 start?
"""

# %%
position = ...  # your answer

check("1.1", position)

# %% [markdown]
"""
<details><summary>Solution</summary>

Each of the two entries before it has 12 bytes and its body:

```python
position = 12 + len(b"tea") + 12 + len(b"coffee")

check("1.1", position)
```
</details>

**2.** A program writes three records, and then waits:

```text
file.write(a); file.flush(); os.fsync(file.fileno())
file.write(b); file.flush()
file.write(c)
```

Which records are in the file after the program is killed? Which are certain to be there after a
power failure?
"""

# %%
after_kill = ...  # your answer, such as {"a", "b", "c"}
after_power_failure = ...

check("1.2", (after_kill, after_power_failure))

# %% [markdown]
"""
<details><summary>Solution</summary>

`c` is still in a buffer of the program. `b` is in the page cache, which belongs to the operating
system: it survives the program, but not the power failure.

```python
after_kill = {"a", "b"}
after_power_failure = {"a"}

check("1.2", (after_kill, after_power_failure))
```
</details>

**3.** After a crash, a broker has to cut off a torn write. Write a function that returns how many
bytes of a log belong to complete entries. Use `my_broker.read_entries`.
"""


# %%
def complete_bytes(file): ...  # your code


check("1.3", complete_bytes)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def complete_bytes(file):
    return sum(12 + len(body) for _, body in my_broker.read_entries(file))


check("1.3", complete_bytes)
```

In chapter 2, your broker does this when it starts.
</details>
"""
