# %% [markdown]
"""
# 2. Segments and indexes

> **How does a broker find one record among millions?**

![A cluster, with the segments in orange](figures/02.svg)

**At the end of this chapter,** your log continues after a crash in the middle of a write, and finds
any record without reading those before it.

The log of chapter 1 has three problems. After a restart it does not know which entries are in its
file. To find offset 4,000,000, a program has to read all entries before it. And old records cannot
be deleted, because a file cannot be shortened at its beginning.

You solve the first two with log recovery and an index. You then see how a full broker divides a log
into several files, and how it deletes old records.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import BLUE, GREEN, GREY, ORANGE, Broker
    from minikafka.tutorials.support.workshop import (
        begin_chapter,
        check,
        check_chapter,
        disk_directory,
        load_my_broker,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import struct
import time
from bisect import bisect_right
from io import BytesIO

# %% [markdown]
"""
## Finding a record by its offset

Consumers ask for offsets, but a file is read at positions. This cell makes a log with 100,000
entries in memory. `walk` finds the position of an offset by reading the start of each entry before
it:
"""

# %%
entries = []
for offset in range(100_000):
    length = offset * 7919 % 180
    entries.append(struct.pack(">qi", offset, length) + bytes(length))
content = b"".join(entries)


def walk(wanted):
    position = 0
    while True:
        offset, length = struct.unpack_from(">qi", content, position)
        if offset == wanted:
            return position
        position += 12 + length


for wanted in (10, 1_000, 99_999):
    began = time.perf_counter()
    position = walk(wanted)
    took_us = (time.perf_counter() - began) * 1e6
    print(f"offset {wanted:6} is at position {position:9,}, found in {took_us:8,.0f} µs")

# %% [markdown]
"""
The time grows with the offset. An [index](../docs/glossary.md#log) avoids this. It is a sorted list
of offsets with their positions, and Python's `bisect_right` searches it by halving: 17 steps are
enough for 100,000 entries.

From chapter 3 on, an entry can contain several records. Then the index has only the offset of the
first one, and the search has to find the last entry that starts *at or before* the wanted offset:
"""

# %%
index = [(0, 0), (3, 100), (5, 240)]  # (offset, position) of three entries
for wanted in range(7):
    number = bisect_right(index, wanted, key=lambda entry: entry[0])
    print(f"offset {wanted} is in the entry {index[number - 1]}")

# %% [markdown]
"""
`bisect_right` returns how many entries start at or before the offset. The last of them has the
number minus 1.

## Log recovery

When a broker starts, it opens the files of an earlier run. If that run ended with a crash, a file
may end with a torn write. [Log recovery](../docs/glossary.md#log) has two tasks:

1. Read all complete entries, to learn the end of the log and to build the index.
2. Cut off the rest of the file.

Is the second step necessary? The next entry could simply replace the torn one. But if it is
shorter, the end of the torn entry is still there, and readers take it for an entry. Here `fig`
replaces a torn write that contained many zeros:
"""

# %%
torn = struct.pack(">qi", 0, 1000) + bytes(100)
fig = struct.pack(">qi", 0, 3) + b"fig"
replaced = fig + torn[len(fig) :]
print(replaced[:30], "...")
print("the next entry starts with (offset, length):", struct.unpack_from(">qi", replaced, len(fig)))

# %% [markdown]
"""
This is an entry with offset 0 and an empty body, which no program has ever written.

## Your broker: an index, and recovery

This cell adds the given code of this chapter to your file. If you do not have one, you get a file
with the earlier chapters solved:
"""

# %%
begin_chapter(2)

# %% [markdown]
'''
A `Log` has a list `index`, to which `advance` adds the offset and the position of each entry. And
`__init__` calls `recover`. (If your editor still shows the old text, load the file again.)

### Your turn: recover and read

```py
    def recover(self) -> None:
        """Continue after the complete entries of an earlier run, and leave nothing behind them."""
        ...
```

Afterwards, `size`, `next_offset` and `index` must be as if this program had appended all complete
entries itself, and the file must end with the last of them. Files have a method `truncate`.

```py
    def read(self, offset: int, max_bytes: int) -> bytes:
        """Return max_bytes of the file from the entry with this offset on, but this entry whole.

        Return no bytes if the log does not have the offset.
        """
        ...
```

It returns bytes as they are in the file, because the consumer decodes them. The last entry may be
cut off: the consumer asks for it again. But the first one must be whole, or a consumer with a small
`max_bytes` could never get past a large entry. Use the index, and do not read the file from its
start.

<details><summary>Solution</summary>

```py
    def recover(self) -> None:
        """Continue after the complete entries of an earlier run, and leave nothing behind them."""
        for offset, body in read_entries(self.file):
            self.advance(offset, body)
        self.file.truncate(self.size)
```

```py
    def read(self, offset: int, max_bytes: int) -> bytes:
        """Return max_bytes of the file from the entry with this offset on, but this entry whole.

        Return no bytes if the log does not have the offset.
        """
        if not 0 <= offset < self.next_offset:
            return b""
        number = bisect_right(self.index, offset, key=lambda entry: entry[0])
        _, start = self.index[number - 1]
        _, end = self.index[number] if number < len(self.index) else (None, self.size)
        self.file.seek(start)
        return self.file.read(max(max_bytes, end - start))
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("Log.recover", "Log.read")
```
</details>
'''

# %%
check_chapter(2, must_pass="all")

# %% [markdown]
"""
## Your log after a crash

This cell writes three records and the beginning of a fourth one. Then it opens the file again, as a
broker does after a crash:
"""

# %%
my_broker = load_my_broker()
path = disk_directory() / "fruit.log"

log = my_broker.Log(path)
for body in (b"apples", b"fig", b"blackcurrants"):
    log.append(body)
with path.open("ab") as file:
    file.write(struct.pack(">qi", 3, 5) + b"pe")

print("before recovery:", path.stat().st_size, "bytes")
log = my_broker.Log(path)
print("after recovery: ", path.stat().st_size, "bytes")
print("offset of the next record:", log.append(b"pears"))
for offset, body in my_broker.read_entries(BytesIO(log.read(1, max_bytes=1000))):
    print(offset, body)

# %% [markdown]
"""
## The full broker: segments

Your broker has one file for each log, and reads all of it when it starts. This takes too long for a
large log. The full broker closes a file when it has reached a certain size, and starts a new one.
These files are called [segments](../docs/glossary.md#log).

The next cell starts a minikafka broker with segments of 64 KiB; the default is 1 GiB. Then it
writes 6,000 records with kafka-python, a client for Apache Kafka.
"""

# %%
broker = Broker("-c", "log.segment.bytes=65536", "-c", "log.retention.check.interval.ms=200")

producer = kafka.KafkaProducer(bootstrap_servers=broker.bootstrap_servers, batch_size=1000)
for number in range(6_000):
    producer.send("orders", b"%d: " % number + b"~" * (number * 7919 % 90), partition=0)
producer.close()


def segments():
    return [path for path in broker.files("orders-0") if path.suffix == ".log"]


def sizes():
    return {path: path.stat().st_size for path in segments()}


written = sizes()
for path, size in written.items():
    print(f"{size:9,} {path.name}")

# %% [markdown]
"""
The name of a segment is the offset of its first record. So the file names are an index, too: offset
5,000 is in the last segment whose name is not greater than 5000.

The broker writes only to the last segment, the *active* one. Nothing is appended to a closed
segment, so recovery after a crash can skip those that were completely on the disk.

## The full broker: a sparse index

Your index has an element for each entry. For a billion entries, it would need more memory than most
machines have. The full broker has a *sparse* index: an element for about every 4,096 bytes of the
log. It searches the index, and then reads on in the file for about 4,096 bytes.

Each closed segment has its index in a file. The class that reads it is
`broker/log/index.py::OffsetIndex`, and you can use it:
"""

# %%
from minikafka.broker.log.index import OffsetIndex

path = segments()[1]
index = OffsetIndex(int(path.stem), path.with_suffix(".index").read_bytes())
entries, position = [], 0
with path.open("rb") as file:
    for offset, body in my_broker.read_entries(file):
        entries.append((offset, position))
        position += 12 + len(body)

figure, axes = plt.subplots(figsize=(8, 3))
axes.plot(*zip(*entries, strict=True), ".", color=GREY, markersize=4, label="entries in the file")
axes.plot(*zip(*index, strict=True), "o", color=ORANGE, fillstyle="none", label="in the index")
axes.set(xlabel="offset", ylabel="position in the file (bytes)")
axes.set_title(f"{path.name}: {len(entries)} entries, {len(index)} in the index", fontsize=10)
axes.legend()
figure.tight_layout()

# %% [markdown]
"""
## The full broker: retention

[Retention](../docs/glossary.md#log) deletes records that are too old (`retention.ms`), or the
oldest ones if the partition is too large (`retention.bytes`). The broker always deletes whole
segments, because this only removes files.

By default, it looks for such segments only every five minutes. So that you need not wait, we have
started this broker with `log.retention.check.interval.ms=200`.
The next cell limits the partition to 150,000 bytes:
"""

# %%
from minikafka import ConfigChange, ConfigResource
from minikafka.sync import AdminClient


def draw_segments(axes, files, title):
    firsts = [int(path.stem) for path in files]
    for path, first, end in zip(files, firsts, [*firsts[1:], 6_000], strict=True):
        color = GREEN if first == firsts[-1] else BLUE
        height = files[path] / 1024
        axes.bar(first, height, width=end - first, align="edge", color=color, edgecolor="white")
        axes.text(first + 40, 4, f"from {first}", color="white", fontsize=9)
    axes.set(xlim=(-100, 6_100), xlabel="offset", ylabel="KiB")
    axes.set_title(title, fontsize=10)


figure, (before, after) = plt.subplots(2, 1, figsize=(9, 4), sharex=True, layout="constrained")
draw_segments(before, written, "before; the active segment is green")
with AdminClient(bootstrap_servers=broker.bootstrap_servers) as admin:
    change = ConfigChange("retention.bytes", "150000")
    admin.incremental_alter_configs({ConfigResource.topic("orders"): [change]})

deadline = time.monotonic() + 10
while sum(map(written.get, segments()[1:])) >= 150_000 and time.monotonic() < deadline:
    time.sleep(0.1)
draw_segments(after, sizes(), "after retention.bytes=150000")

# %% [markdown]
"""
More than 150,000 bytes are left. The broker deletes a segment only if at least `retention.bytes`
remain without it. The rule is in `broker/log/retention.py::count_deletable`.

Offsets do not change. Record 5,000 is still record 5,000, but the log now starts at a higher
offset.

## The full broker: compaction

Retention does not suit a topic that holds a state, such as the stock of a shop: the only record
about plums may be a year old, and still true. Here each record has a *key*, and replaces the
earlier records with this key. [Compaction](../docs/glossary.md#log) removes the replaced records.

A log can only be appended to, so how do you delete a key? You append a **tombstone**: a record with
this key and the value `None`. The next cell writes six records, one of them a tombstone for the
figs. Then it sets `cleanup.policy=compact`, and reads the log as it changes:
"""

# %%
shop = Broker("-c", "log.cleaner.backoff.ms=100", "-c", "log.cleaner.min.cleanable.ratio=0.01")
shop.create_topic("stock", configs={"segment.ms": "500", "delete.retention.ms": "2000"})
for key, value in [(b"apples", b"5"), (b"figs", b"2"), (b"plums", b"7"), (b"apples", b"4")]:
    shop.produce("stock", value, key)
shop.produce("stock", None, b"figs")  # the tombstone
time.sleep(0.6)  # After segment.ms, the next record starts a new segment.
shop.produce("stock", b"6", b"plums")


def show_stock(title, at_most):
    """Wait until the log has at most this many records, and print them."""
    while len(records := shop.records("stock")) > at_most:
        time.sleep(0.1)
    print(title)
    for record in records:
        print(f"  offset {record.offset}: {record.key.decode():6} = {record.value}")


show_stock("as written:", at_most=6)
with AdminClient(bootstrap_servers=shop.bootstrap_servers) as admin:
    change = ConfigChange("cleanup.policy", "compact")
    admin.incremental_alter_configs({ConfigResource.topic("stock"): [change]})
show_stock("after compaction:", at_most=4)
time.sleep(2)  # The tombstone expires.
shop.produce("stock", b"9", b"pears")  # This closes another segment.
show_stock("after the next compaction:", at_most=3)
shop.close()

# %% [markdown]
"""
- The first compaction removes the old records of apples and figs. The others keep their offsets,
  so the log has gaps.
- The plums are still there twice. Their newer record is in the active segment, which compaction
  neither reads nor changes. So a consumer must let the last record of a key win.
- The tombstone stays for `delete.retention.ms` (two seconds here, one day by default), and a later
  compaction removes it. A consumer that has read `figs = 2` needs it to learn that the figs are
  gone. If this consumer pauses for longer, it can miss the tombstone, and keep the figs forever.

The broker writes the remaining records to a new segment, which then replaces the old ones:
`broker/log/cleaner.py::Round`. In chapter 7, compaction keeps the topic with the positions of
consumers small.

## The full broker: recovery

Finally, we kill the broker with `kill -9`, and add a torn write to the active segment. Are all
acknowledged records still there after the restart?
"""

# %%
broker.start()  # in case this cell was interrupted
broker.kill()
path = segments()[-1]
complete = path.read_bytes()
path.write_bytes(complete + complete[:30])
broker.start()

partition = kafka.TopicPartition("orders", 0)
consumer = kafka.KafkaConsumer(bootstrap_servers=broker.bootstrap_servers)
consumer.assign([partition])
consumer.seek(partition, 5_999)
print("the last record:", next(iter(consumer)).value[:5])
print("offset of the next record:", consumer.end_offsets([partition])[partition])
print("the torn write is gone:", path.read_bytes() == complete)
consumer.close()

# %% [markdown]
"""
The full broker regularly stores its [recovery point](../docs/glossary.md#log), the offset up to
which the disk has confirmed the log. Damage after this offset is a torn write, and is cut off.
Damage before it means that the disk has lost acknowledged records. Then the broker does not open
the partition, and logs an error. In a cluster, it gets the records back from another broker
(chapter 14). The code is in `broker/log/recovery.py`, and
[Durability](../docs/decisions/durability.md) has the reasons.

## What to remember

- An index leads from an offset to a position. It may be sparse: the broker reads the rest of the
  way in the file.
- Recovery keeps the complete entries, and cuts off a torn write.
- A log consists of segments, named after their first offset. Retention deletes whole segments, and
  offsets never change.
- Compaction keeps the last record of each key. A tombstone deletes a key.

## In Apache Kafka

- **Retention is the default.** A topic keeps its records for seven days, with no limit on its size.
  Kafka starts a new segment after 1 GiB or seven days, so a record can stay for about twice as
  long.
- **Retention does not wait for consumers.** If a consumer is too far behind, it never gets the
  deleted records, and continues where `auto.offset.reset` says (chapter 7).
- **Compaction is not immediate.** By default, it starts when half of a log has not been compacted
  yet (`min.cleanable.dirty.ratio`). Use retention for events, and compaction for the latest state
  of each key. `cleanup.policy=compact,delete` applies both.

## Exercises

**1.** `firsts` are the names of the segments of a log, as numbers. Write a function that returns
the name of the segment that contains an offset.
"""


# %%
def find_segment(firsts, offset): ...  # your code


check("2.1", find_segment)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def find_segment(firsts, offset):
    return firsts[bisect_right(firsts, offset) - 1]


check("2.1", find_segment)
```

This is why a segment is named after its *first* offset. The last one is not known when the file is
created.
</details>

**2.** Imagine that `append` does not call `os.fsync`. It has appended ten entries of 15 bytes each,
and the broker has acknowledged all of them. Then the power fails. Only the first 100 bytes of the
file are on the disk. Which offset does the next record get after the restart? How many acknowledged
records are lost?
"""

# %%
next_offset = ...  # your answers
lost_records = ...

check("2.2", (next_offset, lost_records))

# %% [markdown]
"""
<details><summary>Solution</summary>

Six complete entries need 90 bytes. Recovery cuts off the remaining 10 bytes. The records with the
offsets 6 to 9 are lost, although they were acknowledged, and new records get their offsets.

```python
next_offset = 100 // 15
lost_records = 10 - next_offset

check("2.2", (next_offset, lost_records))
```
</details>

**3.** A partition has four closed segments with 60 MB each, and an active one with 10 MB. How many
MB are left after you set `retention.bytes` to 150 MB?
"""

# %%
megabytes = ...  # your answer

check("2.3", megabytes)

# %% [markdown]
"""
<details><summary>Solution</summary>

The partition has 250 MB. Without the oldest segment, 190 MB remain, so the broker deletes it.
Without the next one, only 130 MB would remain, which is less than `retention.bytes`.

```python
megabytes = 4 * 60 + 10 - 60

check("2.3", megabytes)
```

So `retention.bytes` is a lower limit, and so is `retention.ms`: a segment expires only when its
newest record has this age. If both are set, either one can delete a segment.
</details>
"""
