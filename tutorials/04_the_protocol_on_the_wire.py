# %% [markdown]
"""
# 4. Kafka's protocol on the wire

A client and a [broker](../docs/glossary.md#cluster) communicate over a TCP connection. The client
sends a request, and the broker sends a response. In this chapter your file becomes a program that
Kafka's clients can connect to: it lists its topics.
"""

# %%
try:
    from confluent_kafka.admin import AdminClient

    from minikafka.tutorials.classroom import Broker
    from minikafka.tutorials.pictures import show_sequence, show_system
    from minikafka.tutorials.workshop import (
        MyBroker,
        begin_chapter,
        check,
        check_chapter,
        finish_chapter,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install -e '.[notebooks]'") from None

import socket
import struct

show_system("protocol")

# %% [markdown]
"""
## A request by hand

TCP transmits a stream of bytes, not messages. A message can arrive in several parts, and two
messages can arrive together. So each message follows its length, as in your log. The length and the
message together are a **frame**. A request starts with a header:

| bytes | field |
|---|---|
| 2 | **API key**: the kind of request. 18 is ApiVersions |
| 2 | **API version**: which fields the request has |
| 4 | **correlation id**: a number that the broker copies to the response |
| 2 + n | **client id**: the length of the client's name, and the name |

The fields of the request follow. Version 0 of ApiVersions has none, so a header is enough. Here is
such a request, for a running minikafka broker:
"""

# %%
name = b"by-hand"
request = struct.pack(">hhih", 18, 0, 7, len(name)) + name

full_broker = Broker()
with socket.create_connection(full_broker.address) as connection:
    connection.sendall(struct.pack(">i", len(request)) + request)
    stream = connection.makefile("rb")
    response = stream.read(int.from_bytes(stream.read(4)))
response[:28].hex(" ")

# %% [markdown]
"""
The response starts with the correlation id 7. A client can send several requests at once, and this
number shows which response belongs to which request.

Then come an error code (0: no error), and the list of the APIs that this broker knows. A list
starts with the number of its elements. Each element consists of three numbers: the API key, and the
first and the last version.
"""

# %%
correlation_id, error_code, count = struct.unpack_from(">ihi", response)
print(f"correlation id {correlation_id}, error {error_code}, {count} APIs")
for key, first, last in list(struct.iter_unpack(">hhh", response[10:]))[:4]:
    print(f"API {key}: versions {first} to {last}")

# %% [markdown]
"""
With this list, clients and brokers of different ages can work together: a client uses the highest
version that both know.

To list topics, a client sends two kinds of requests. Your broker has to answer both:
"""

# %%
show_sequence(
    ["client", "broker"],
    [
        (0, 1, "ApiVersions, version 3: what do you know?"),
        (1, 0, "error 35: not this version. I know ..."),
        (0, 1, "ApiVersions, version 0"),
        (1, 0, "ApiVersions: version 0, Metadata: version 4"),
        (0, 1, "Metadata, version 4: which topics are there?"),
        (1, 0, "brokers with their addresses, topics, partitions"),
    ],
)

# %% [markdown]
"""
A topic is divided into partitions, and each partition is a log (chapter 1). So far you have one
log; a broker has many.

## Your broker: requests and responses

This chapter adds about 100 lines. Most of them are tools that all later chapters use.
"""

# %%
begin_chapter(4)

# %% [markdown]
'''
Open my_broker.py in the editor beside this notebook. These imports replace those at the top of the
file:

```py
import argparse
import os
import socketserver
import struct
import threading
import time
from bisect import bisect_right
from collections.abc import Callable, Iterator
from contextlib import suppress
from io import BytesIO
from pathlib import Path
from typing import Any, BinaryIO
from urllib.parse import quote, unquote
```

Everything else goes to the end, piece by piece.

### What the broker knows

```py
# --- chapter 4: requests and responses ---

NO_ERROR, OFFSET_OUT_OF_RANGE, CORRUPT_MESSAGE, NOT_LEADER = 0, 1, 2, 6
ILLEGAL_GENERATION, UNKNOWN_MEMBER, REBALANCING, UNSUPPORTED_VERSION = 22, 25, 27, 35

data_dir = Path("data")
leader = ("127.0.0.1", 9092)
"""The address of the broker that clients write to."""
logs: dict[tuple[str, int], Log] = {}
"""The log of each partition, by the name of its topic and its number in the topic."""
changed = threading.Condition()
"""Lets one request run at a time. A request can wait here until another one changes something."""
```

The numbers are Kafka's error codes. This chapter needs the first and the last one. The **leader**
of a partition is the broker that clients write to. You have one broker, so it leads all partitions.
`changed` is a lock for now: clients have threads of their own, and two threads must not write to a
log at once. From chapter 6 on, requests also wait for each other with it.

### Writing and reading fields

Kafka's messages consist of integers, texts, bytes and lists. `struct` knows only the integers, so
you need two functions that write the rest. They use the letters of `struct` (`b`, `h`, `i` and `q`
for 1, 2, 4 and 8 bytes), and two more: `s` for a text and `d` for bytes. Both start with their
length.

```py
def pack(types: str, *values: Any) -> bytes:
    """Write integers of 1, 2, 4 and 8 bytes (b, h, i, q), texts (s) and bytes (d)."""
    written = b""
    for each, value in zip(types, values, strict=True):
        if each == "s":
            written += pack("h", len(value.encode())) + value.encode()
        elif each == "d":
            written += pack("i", len(value)) + value
        else:
            written += struct.pack(f">{each}", value)
    return written


def pack_array(elements: list[bytes]) -> bytes:
    """Write elements after their number."""
    return pack("i", len(elements)) + b"".join(elements)
```

For example, `pack("his", 18, 7, "hi")` returns 2 + 4 + 2 + 2 bytes. The opposite direction is a
class, because a message has to remember how far you have read it. `BytesIO` does that: it is a file
in memory.

```py
class Message(BytesIO):
    """A request or a response that is read from its start to its end."""

    def unpack(self, types: str) -> list[Any]:
        """Read what `pack` has written."""
        values: list[Any] = []
        for each in types:
            if each == "s":
                values.append(self.read(max(0, *self.unpack("h"))).decode())
            elif each == "d":
                values.append(self.read(max(0, *self.unpack("i"))))
            else:
                values += struct.unpack(f">{each}", self.read(struct.calcsize(f">{each}")))
        return values

    def unpack_array(self, read_element: Callable[[], Any]) -> list[Any]:
        """Read elements after their number."""
        return [read_element() for _ in range(*self.unpack("i"))]
```

A missing text has the length -1. `max` turns it into 0, and so into an empty text.

### A connection

`socketserver` accepts connections, and calls `handle` in a new thread for each. `self.rfile` and
`self.wfile` are files: what you read comes from the client, and what you write goes there. `read`
waits until all bytes have arrived, so messages in several parts need no extra code.

```py
class Connection(socketserver.StreamRequestHandler):
    """The connection of a client. It has a thread of its own."""

    def handle(self) -> None:
        """Answer the client's requests, one after the other."""
        with suppress(ConnectionError):  # A client may go at any time.
            while size := self.rfile.read(4):
                request = Message(self.rfile.read(int.from_bytes(size)))
                key, version, request_id, client = request.unpack("hhis")
                if (key, version) in APIS:
                    with changed:
                        response = APIS[key, version](request)
                elif key == 18:  # The client tries again, with a version from this response.
                    response = pack("h", UNSUPPORTED_VERSION) + api_versions(request)[2:]
                else:
                    print(f"{client} needs version {version} of API {key}; APIS does not have it")
                    return
                if response is not None:
                    self.wfile.write(pack("d", pack("i", request_id) + response))
```

You know most of this from the request by hand: the length, the header, and the correlation id that
returns to the client. When the client disconnects, `read` returns no bytes, and the loop ends.

`APIS` is a dictionary with a function for each API. It contains only one version of each, which
keeps the file short. Clients start with a newer version of ApiVersions, so `elif key == 18` returns
the list with error 35 instead of error 0, as in the picture above.

### Topics

Each partition gets a directory such as `fruit-0`, with a log as in chapter 1. Kafka uses the same
names. (`quote` replaces characters that a file name cannot have.)

```py
def open_log(topic: str, partition: int) -> Log:
    """Return the log of a partition; create it if there is none."""
    if (topic, partition) not in logs:
        directory = data_dir / f"{quote(topic, safe='')}-{partition}"
        logs[topic, partition] = Log(directory / "00000000000000000000.log")
    return logs[topic, partition]
```

The next function describes a topic for the Metadata response. If a client names a topic that does
not exist, the broker creates it, as Kafka does by default.

```py
def describe(topic: str) -> bytes:
    """Return a topic and its partitions; a new topic gets two."""
    if (topic, 0) not in logs:
        open_log(topic, 0)
        open_log(topic, 1)
    numbers = [number for name, number in logs if name == topic]
    # Each partition has one copy, on broker 1: the leader, the list of copies, those up to date.
    partitions = [pack("hiiiiii", NO_ERROR, number, 1, 1, 1, 1, 1) for number in numbers]
    return pack("hsb", NO_ERROR, topic, 0) + pack_array(partitions)
```

The five ones after `number` are: the leader is broker 1, there is one copy, it is on broker 1,
there is one copy that is up to date, and it is on broker 1. Chapter 8 adds a second copy. The 0
after `topic` says that this is not one of Kafka's internal topics.

### Start

```py
# --- chapter 4: start ---

APIS: dict[tuple[int, int], Callable[[Message], bytes | None]] = {
    (18, 0): api_versions,
    (3, 4): metadata,
}
"""The function for each kind of request: its API's number, and the version that it understands."""


class Server(socketserver.ThreadingTCPServer):
    """Starts a thread for each connection."""

    allow_reuse_address = True
    daemon_threads = True


def main() -> None:
    """Open the logs of an earlier run, and wait for clients."""
    global data_dir, leader
    parser = argparse.ArgumentParser()
    parser.add_argument("port", type=int)
    options = parser.parse_args()
    data_dir, leader = Path(f"data-{options.port}"), ("127.0.0.1", options.port)
    with suppress(KeyboardInterrupt), Server(leader, Connection) as server:
        for directory in data_dir.glob("*-*"):
            topic, _, partition = directory.name.rpartition("-")
            open_log(unquote(topic), int(partition))
        print(f"The broker listens on 127.0.0.1:{options.port}. Ctrl-C stops it.")
        server.serve_forever()


if __name__ == "__main__":
    main()
```

`allow_reuse_address` lets you restart the broker at once on the same port. This section stays at
the end of the file: later chapters add their functions above it.

### Your turn: the two responses

Two functions are missing. Write them above the line `# --- chapter 4: start ---`. Each returns the
fields of a response. `Connection` adds the length and the correlation id.

```py
def api_versions(_request: Message) -> bytes:
    """Return the first and the last version of each API that this broker knows."""
    ...
```

You have read this response above: an error code (`h`), and a list with three numbers (`hhh`) for
each API. The keys of `APIS` contain these numbers. Your broker knows one version of each API, so it
is both the first and the last one.

```py
def metadata(request: Message) -> bytes:
    """Return the address of the leader, and the partitions of some topics or of all."""
    ...
```

The request is a list of topic names (`s`). If it is empty, the client wants all topics in `logs`.
The response has these fields:

| types | field | value |
|---|---|---|
| `i` | how many ms the client should pause before its next request | 0 |
| list of `isih` | brokers: id, host, port, length of the rack's name | 1, `*leader`, -1 (no name) |
| `s` | name of the cluster | any text |
| `i` | id of the controller, the broker that manages the cluster | 1 |
| list | topics | `describe(name)` for each name |

<details><summary>Solution</summary>

```py
def api_versions(_request: Message) -> bytes:
    """Return the first and the last version of each API that this broker knows."""
    known = [pack("hhh", key, version, version) for key, version in APIS]
    return pack("h", NO_ERROR) + pack_array(known)


def metadata(request: Message) -> bytes:
    """Return the address of the leader, and the partitions of some topics or of all."""
    names = request.unpack_array(lambda: request.unpack("s")[0]) or {topic for topic, _ in logs}
    brokers = [pack("isih", 1, *leader, -1)]
    topics = [describe(name) for name in sorted(names)]
    return pack("i", 0) + pack_array(brokers) + pack("si", "my-cluster", 1) + pack_array(topics)
```

`finish_chapter(4)` writes the finished file, and keeps a copy of yours.

```python
finish_chapter(4)
```
</details>
'''

# %%
check_chapter(4)

# %% [markdown]
"""
## A real client lists your topics

`MyBroker()` runs your file. The client is confluent-kafka, which many companies use with Apache
Kafka. It first asks for one topic, which your broker creates, and then for all:
"""

# %%
my_broker = MyBroker()
client = AdminClient({"bootstrap.servers": my_broker.bootstrap_servers, "log_level": 0})
client.list_topics("fruit", timeout=10)
for topic in client.list_topics(timeout=10).topics.values():
    print(f"{topic.topic}: partitions {sorted(topic.partitions)}")

# %% [markdown]
"""
In a terminal, `python my_broker.py 9092` starts your broker, and `kcat -L -b 127.0.0.1:9092` lists
its topics. (kcat is a command-line client for Kafka: `apt install kcat` or `brew install kcat`.) To
watch a client at work, add `print(client, key, version)` to `Connection.handle`.

The address that you configure in a client is called the **bootstrap server**. The client uses it
only for its first questions. Then it connects to the addresses in the Metadata response.

## The full broker

- **Many versions.** minikafka knows all versions that today's clients use
  (`broker/handlers/routes.py::APIS`). It declares each message once, as a class such as
  `protocol/api/metadata.py::MetadataResponse`, and generates the functions that read and write it.
  `minikafka api Metadata` prints the fields of each version.
- **Limits.** If a client announces a message of two gigabytes, your broker waits for it, and keeps
  all of it in memory. The full broker closes the connection, and has
  [other limits](../docs/architecture.md#limits), too.
- **No thread per connection.** One thread serves all clients
  (`broker/network/connection.py::Connection`), so thousands can be connected.

## What to remember

- A frame is a length and a message. A request has an API key, a version, a correlation id and its
  fields.
- A client first asks for the known versions, and uses the highest one that both sides know.
- Metadata tells the client which topics exist, and which broker leads each partition.

## Exercises

Replace the `...` in each cell, and run the cell. It tells you whether your answer is right.

**1.** Without `rfile.read`, a program gets data in pieces of any size. Write the function that
finds the messages in it. A frame starts with four bytes of length.
"""


# %%
def split_frames(data):
    """Return a list of the complete messages, without lengths, and the bytes that are left."""
    ...  # your code


check("4.1", split_frames)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def split_frames(data):
    messages = []
    while len(data) >= 4:
        end = 4 + int.from_bytes(data[:4])
        if len(data) < end:
            break
        messages.append(data[4:end])
        data = data[end:]
    return messages, data


check("4.1", split_frames)
```

The program keeps the bytes that are left, and puts the next piece after them. In minikafka,
`transport/framing.py::FrameReceiver` does this.
</details>

**2.** Write the function with which a client chooses the version of a request.
"""


# %%
def choose_version(client, broker):
    """Return the version to use, or None. Both arguments are pairs: first and last version."""
    ...  # your code


check("4.2", choose_version)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
def choose_version(client, broker):
    highest = min(client[1], broker[1])
    return highest if highest >= max(client[0], broker[0]) else None


check("4.2", choose_version)
```
</details>

**3.** You start your broker on a server with the address 10.0.0.5, and change `Server` so that it
accepts connections from other machines. `leader` is still `("127.0.0.1", 9092)`. A client on your
laptop has the bootstrap server 10.0.0.5:9092. To which address does it connect when it wants to
write a record?
"""

# %%
address = ...  # your answer, such as "192.168.0.1:9092"

check("4.3", address)

# %% [markdown]
"""
<details><summary>Solution</summary>

```python
address = "127.0.0.1:9092"

check("4.3", address)
```

The client believes the Metadata response, and looks for the broker on your laptop. This is the most
common mistake in the configuration of Kafka. The full broker has an option for the address in this
response, `--advertise`.
</details>
"""
