# %% [markdown]
"""
# 3. A record batch, byte by byte

> **What does a record look like as bytes?**

![A cluster, with a batch in orange](figures/03.svg)

**At the end of this chapter,** your broker stores records in Kafka's own format, and notices a
damaged byte. A tool for Kafka's files can read yours.

Clients do not send single records. They collect several records in a
[batch](../docs/glossary.md#log). The same bytes are sent over the network, written to the log,
copied to other brokers and delivered to consumers. The broker does not have to convert them, and
this is one reason why it is fast.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    import confluent_kafka
    import matplotlib.pyplot as plt

    from minikafka.tutorials.support.classroom import BLUE, GREEN, GREY, ORANGE, RED, Broker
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

import json
import struct
import subprocess
import sys

# %% [markdown]
"""
## A batch from a client

Until now, a record was a piece of data. In Kafka, this is the **value** of the record. A record can
also have a **key**, such as the name of a customer, and **headers**, which are additional names and
values. The key chooses the partition (chapter 0), and compaction keeps the last value of each key
(chapter 2).

The next cell writes three records to a minikafka broker, with confluent-kafka. Because of
`linger.ms`, the client waits 100 ms for more records before it sends, so all three are in one
batch. Then we read the file of the partition. It has one entry, as in chapter 1: an offset, a
length and a body.
"""

# %%
ORDERS = [(b"alice", b"apples"), (b"carol", b"plums"), (b"alice", b"pears")]

broker = Broker()
producer = confluent_kafka.Producer(
    {
        "bootstrap.servers": broker.bootstrap_servers,
        "linger.ms": 100,
        "log_level": 0,  # do not log that the broker stops with this notebook
    }
)
for key, value in ORDERS:
    producer.produce("orders", value, key)
producer.flush(10)

entry = (broker.data_dir / "orders-0" / "00000000000000000000.log").read_bytes()
offset, length = struct.unpack_from(">qi", entry)
body = entry[12:]
print(f"offset {offset}, length {length}")
print(body)

# %% [markdown]
"""
The keys and the values are easy to see. The body starts with a header of 49 bytes. This cell
decodes it:
"""

# %%
HEADER = {
    "leader epoch": "i",
    "magic": "b",
    "checksum": "I",
    "attributes": "h",
    "last offset delta": "i",
    "first timestamp": "q",
    "last timestamp": "q",
    "producer id": "q",
    "producer epoch": "h",
    "first sequence number": "i",
    "number of records": "i",
}
position = 0
for name, letter in HEADER.items():
    (value,) = struct.unpack_from(">" + letter, body, position)
    print(f"{position:3}  {name:21}  {value}")
    position += struct.calcsize(">" + letter)

# %% [markdown]
"""
- **magic** is the version of the format. It has been 2 since 2017.
- The **checksum** is a number that is computed from all bytes after it. If one of them changes, the
  checksum no longer matches. So it detects damage that a length cannot detect.
- **attributes** include the compression method (0: none).
- **last offset delta** is the offset of the last record minus the offset of the first one. In this
  batch, the records have the offsets 0, 1 and 2.
- The **timestamps** are in milliseconds since 1970. The "last" one is the highest in the batch,
  which need not be that of the last record: a producer can give each record any time.
- **Producer id**, **producer epoch** and **sequence number** identify repeated batches (chapter 5),
  and the **leader epoch** is for replication (chapter 8). -1 stands for "none".

In this picture of the entry, each square is one byte:
"""

# %%
figure, axes = plt.subplots(figsize=(9, 3.4))
for number, byte in enumerate(entry):
    color = GREEN if number >= 61 else BLUE if number >= 12 else GREY
    if 17 <= number < 21:
        color = RED
    row, column = divmod(number, 20)
    axes.add_patch(plt.Rectangle((column, -row), 0.94, 0.94, color=color))
    axes.text(column + 0.47, 0.45 - row, f"{byte:02x}", ha="center", va="center", color="white")
axes.set(xlim=(-0.2, 20.2), ylim=(-row - 0.3, 1.2))
axes.set_title("grey: offset and length; blue: header; red: checksum; green: records", size=10)
axes.set_axis_off()

# %% [markdown]
"""
## The records

After the header, each record has these fields:

| field | |
|---|---|
| length | of the rest of the record |
| attributes | one byte, which is always 0 |
| timestamp | minus that of the first record |
| offset | minus that of the first record |
| key | its length, and its bytes |
| value | its length, and its bytes |
| headers | their number, and the headers |

All these numbers are **varints**, which need only one byte if they are small. The number is
doubled, because the lowest bit is for the sign. Then each byte stores seven bits of it, the lowest
ones first. A byte of 128 or more says that another byte follows.

So a length of 5 is stored as the byte 10. Negative numbers get the odd values in between: -n is
stored as 2n - 1. This is called *zigzag* encoding:

| number | 0 | -1 | 1 | -2 | 2 | 5 | 64 |
|---|--:|--:|--:|--:|--:|--:|--:|
| bytes | 0 | 1 | 2 | 3 | 4 | 10 | 128, 1 |

You will often meet -1, the byte 1. It is the length of a key or a value that is `None`, while an
empty one has the length 0.

This is the first record:
"""

# %%
record = body[struct.calcsize(">" + "".join(HEADER.values())) :]
for position, name in {
    0: "length",
    2: "timestamp",
    3: "offset",
    4: "length of the key",
    10: "length of the value",
    17: "number of headers",
}.items():
    print(f"byte {position:2} is {record[position]:2}: {name} {record[position] // 2}")

# %% [markdown]
"""
## Your broker: batches

From now on, the body of each entry in your log is a batch.

This cell adds the given code of this chapter to your file. If you do not have one, you get a file
with the earlier chapters solved:
"""

# %%
begin_chapter(3)

# %% [markdown]
r'''
### Fields with names

Counting bytes is tedious, so your file has a small tool. A *layout* lists fields as `name:type`.
These two describe the header that you have decoded above:

```py
BATCH_START = layout("leader_epoch:int32=-1 magic:int8=2 checksum:uint32")
BATCH_HEADER = layout("""
    attributes:int16=0 last_offset_delta:int32 first_time_ms:int64 last_time_ms:int64
    producer_id:int64=-1 producer_epoch:int16=-1 sequence:int32=-1 count:int32""")
HEADER_BYTES = 49
```

`Fields` holds values with names. `pack(BATCH_START, Fields(checksum=7))` returns nine bytes: you
can leave out a field that has a default, as in `magic:int8=2`. `unpack(BATCH_START, file)` reads
the fields from a file, such as `BytesIO(batch)`, and returns `Fields`. `header_of(batch)` does this
for the whole header, so `header_of(batch).count` is the number of records. `Log.advance` uses it to
give each record an offset.

Also given are `varint(number)`, which returns the bytes of a varint, `checksum(content)`, and
`decode_batch(batch)`.

### Your turn: write and verify a batch

```py
def encode_record(offset_delta: int, key: bytes, value: bytes) -> bytes:
    """Return a record without headers, which has the same time as the first one in its batch."""
    ...
```

```py
def encode_batch(records: list[tuple[bytes, bytes]]) -> bytes:
    """Return a batch, the body of an entry, with these keys and values and the current time."""
    ...
```

A record has the fields of the table above. A batch consists of `BATCH_START`, `BATCH_HEADER` and
the records, and its checksum covers everything after `BATCH_START`. Times are whole milliseconds
since 1970.

```py
def is_intact(batch: bytes) -> bool:
    """Return whether some bytes are a batch in this format that has not changed since."""
    ...
```

It gets whatever a crash has left in a file: perhaps only a few bytes, or zeros. The checksum does
not cover `magic`, and clients cannot read a batch in which it is wrong. Then call `is_intact` in
your `read_entries`, which has to stop at a damaged batch as it does at a torn write.

<details><summary>Solution</summary>

```py
def encode_record(offset_delta: int, key: bytes, value: bytes) -> bytes:
    """Return a record without headers, which has the same time as the first one in its batch."""
    attributes, time_delta, header_count = b"\0", varint(0), varint(0)
    record = attributes + time_delta + varint(offset_delta)
    record += varint(len(key)) + key + varint(len(value)) + value + header_count
    return varint(len(record)) + record
```

```py
def encode_batch(records: list[tuple[bytes, bytes]]) -> bytes:
    """Return a batch, the body of an entry, with these keys and values and the current time."""
    header = Fields(count=len(records), last_offset_delta=len(records) - 1)
    header.first_time_ms = header.last_time_ms = time.time_ns() // 1_000_000
    content = pack(BATCH_HEADER, header)
    content += b"".join(encode_record(number, *each) for number, each in enumerate(records))
    return pack(BATCH_START, Fields(checksum=checksum(content))) + content
```

```py
def is_intact(batch: bytes) -> bool:
    """Return whether some bytes are a batch in this format that has not changed since."""
    if len(batch) < HEADER_BYTES:
        return False
    start = unpack(BATCH_START, file := BytesIO(batch))
    return start.magic == 2 and start.checksum == checksum(file.read())
```

```py
def read_entries(file: BinaryIO) -> Iterator[tuple[int, bytes]]:
    """Yield the offset and the body of each entry, from the file's start up to a torn write."""
    file.seek(0)
    while len(start := file.read(ENTRY_START.size)) == ENTRY_START.size:
        offset, length = ENTRY_START.unpack(start)
        body = file.read(length)
        if len(body) != length:
            return
        if not is_intact(body):
            return
        yield offset, body
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("encode_record", "encode_batch", "is_intact", "read_entries")
```
</details>
'''

# %%
check_chapter(3, must_pass="all")

# %% [markdown]
"""
## Kafka's tools read your file

First, your function reads the batch that confluent-kafka has made:
"""

# %%
my_broker = load_my_broker()
list(my_broker.decode_batch(body))

# %% [markdown]
"""
Now the other direction: your log writes two batches, and `minikafka log dump` decodes the file.
This command is made for the files of Kafka and minikafka, and verifies checksums and offsets. In a
terminal, type `minikafka log dump --records FILE`.
"""

# %%
path = disk_directory() / "orders-0" / "00000000000000000000.log"
log = my_broker.Log(path)
log.append(my_broker.encode_batch(ORDERS))
log.append(my_broker.encode_batch([(b"bob", b"figs")]))

command = [sys.executable, "-m", "minikafka.cli.main", "log", "dump", "--records", path]
print(subprocess.run(command, capture_output=True, encoding="utf-8").stdout)

# %% [markdown]
"""
The second batch starts at offset 3, because the first one has three records.

## The full broker: batches stay as they are

A header of 61 bytes, with offset and length, is large for one record and negligible for a hundred.
Compression also works better with many records, because similar records repeat the same text. The
next cell writes topics with 1, 10 and 100 records per batch, and measures the size of their logs:
"""


# %%
def order(number):
    return json.dumps({"order": number, "customer": f"c{number % 17}", "fruit": "apples"}).encode()


def bytes_per_record(codec, batch_size, count=300):
    topic = f"orders-{codec}-{batch_size}"
    log = broker.data_dir / f"{topic}-0" / f"{0:020}.log"
    size_before = log.stat().st_size if log.exists() else 0
    options = {"compression.type": codec, "batch.num.messages": batch_size, "linger.ms": 50}
    options |= {"bootstrap.servers": broker.bootstrap_servers, "log_level": 0}
    producer = confluent_kafka.Producer(options)
    for number in range(count):
        producer.produce(topic, order(number), partition=0)
    producer.flush(20)
    return (log.stat().st_size - size_before) / count


batch_sizes = [1, 10, 100]
figure, axes = plt.subplots(figsize=(7, 3))
for codec, color in {"none": GREY, "lz4": BLUE, "zstd": GREEN}.items():
    measured = [bytes_per_record(codec, batch_size) for batch_size in batch_sizes]
    axes.semilogx(batch_sizes, measured, "o-", color=color, label=codec)
axes.axhline(len(order(100)), color=ORANGE, linestyle=":", label="value without a header")
axes.set(xlabel="records per batch", ylabel="bytes per record", ylim=(0, None))
axes.set_xticks(batch_sizes, labels=batch_sizes)
axes.set_title("Larger batches need less space and compress better", fontsize=10)
axes.legend(fontsize=8)
figure.tight_layout()

# %% [markdown]
"""
The producer compresses the batch, the broker stores it unchanged, and the consumer decompresses it.
So minikafka spends no processor time on compression, unless the topic demands another method.

The full broker checks a batch when it arrives, before it writes it to the log
(`protocol/batch.py::validate_batch`). If the batch is damaged, the producer gets an error code. The
broker then sets only two fields: the offset, which the producer does not know, and the leader
epoch. The checksum does not cover them, so it stays valid. (A topic with
`message.timestamp.type=LogAppendTime` also gets the broker's time, and so a new checksum.)

## What to remember

- A batch is a header and several records. The same bytes are sent, stored, copied and delivered.
- The checksum detects damaged batches. It does not cover the fields that the broker sets.
- Large batches have less overhead and compress better. The producer compresses them, not the
  broker.

## In Apache Kafka

- **The broker does decompress.** Kafka unpacks each batch that arrives to validate its records, and
  then stores the compressed bytes. minikafka checks only the header and the checksum.
- **Compression is off by default.** Turn it on in the producer, with `compression.type=lz4` or
  `zstd`. If the topic demands another method, the broker has to compress each batch again.
- **A batch has at most about 1 MB** (`max.message.bytes`). Store large files elsewhere, and write
  their address into the record.

## Exercises

**1.** The next offset of a log is 10. A producer appends three batches, with 3, 1 and 5 records.
Which offset does the last batch get? Which offset does the next record get?
"""

# %%
last_batch = ...  # your answers
next_record = ...

check("3.1", (last_batch, next_record))

# %% [markdown]
"""
<details><summary>Solution</summary>

The batches start at the offsets 10, 13 and 14.

```python
last_batch = 10 + 3 + 1
next_record = last_batch + 5

check("3.1", (last_batch, next_record))
```
</details>

**2.** Write a function that counts the records in a log without decoding them. `file` is an open
file, as for `my_broker.read_entries`.
"""


# %%
def count_records(file): ...  # your code


check("3.2", count_records)

# %% [markdown]
"""
<details><summary>Solution</summary>

The header of each batch has the number of its records:

```python
def count_records(file):
    bodies = [body for _, body in my_broker.read_entries(file)]
    return sum(my_broker.header_of(body).count for body in bodies)


check("3.2", count_records)
```
</details>

**3.** Your log contains three batches with ten records each. Because of a fault, the disk changes
one byte in the middle of the second batch. How many records does the log have after the broker
starts again?
"""

# %%
remaining = ...  # your answer

check("3.3", remaining)

# %% [markdown]
"""
<details><summary>Solution</summary>

`read_entries` stops at the damaged batch, and `recover` cuts off the file there. The third batch is
lost, too, although it is intact.

```python
remaining = 10

check("3.3", remaining)
```

After a crash this is right: nothing valid follows a torn write. But here, the disk had confirmed
the batches, and your broker deletes acknowledged records. The full broker distinguishes the two
cases with its recovery point (chapter 2).
</details>
"""
