# %% [markdown]
"""
# 4. Kafka's protocol on the wire

> **What do a client and a broker say to each other?**

![A cluster, with the requests in orange](figures/04.svg)

**At the end of this chapter,** your file is a server. A client made for Apache Kafka connects to
it, and lists its topics.

A client and a [broker](../docs/glossary.md#cluster) communicate over a TCP connection. The client
sends a request, and the broker sends a response. You first do this by hand, with a plain socket.
"""

# %%
# Run this cell first: it sets up the chapter.
try:
    from minikafka.tutorials.support.kernel import set_up_kernel

    set_up_kernel()

    from confluent_kafka.admin import AdminClient

    from minikafka.tutorials.support.classroom import Broker
    from minikafka.tutorials.support.pictures import show_sequence
    from minikafka.tutorials.support.workshop import (
        MyBroker,
        begin_chapter,
        check,
        check_chapter,
        use_solution,
    )
except ImportError as error:
    raise SystemExit(f"{error}. In the checkout, run: pip install '.[notebooks]'") from None

import socket
import struct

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

This cell adds the server to your file:
"""

# %%
begin_chapter(4)

# %% [markdown]
'''
### What is given

`main` opens the logs of an earlier run, and starts a thread for each connection. This thread reads
a frame, unpacks the request, calls the function of its API, and sends what this function returns:

```py
    def handle(self) -> None:
        """Answer the client's requests, one after the other."""
        with suppress(ConnectionError):  # A client may go at any time.
            while message := read_frame(self.rfile):
                header = unpack(REQUEST_HEADER, body := BytesIO(message))
                api = header.key, header.version
                if header.key == API_VERSIONS_KEY:  # A client that is too new must get an answer.
                    answer, kinds, request = api_versions, API_VERSIONS_RESPONSE, header
                elif api in APIS:
                    answer, request_kinds, kinds = APIS[api]
                    request = unpack(request_kinds, body)
                else:
                    print(f"APIS does not have {api}, which {header.client} needs")
                    return
                with changed:
                    response = answer(request)
                if getattr(request, "acks", None) != 0:  # With acks=0, there is no response.
                    self.wfile.write(frame(pack(RESPONSE_HEADER, header) + pack(kinds, response)))
```

So the function of an API gets `Fields` and returns `Fields`, as in chapter 3. `APIS` has the
function and two layouts for each API key and version. One version of each API keeps the file short:

```py
APIS: dict[tuple[int, int], tuple[Callable[[Fields], Fields], Layout, Layout]] = {
    (API_VERSIONS_KEY, 0): (api_versions, {}, API_VERSIONS_RESPONSE),
    (3, 4): (metadata, METADATA_REQUEST, METADATA_RESPONSE),
}
```

Layouts can also have the types `string` and `bytes`, and lists, which are in brackets. The value of
a list is a Python list of `Fields`.

- `logs` has the `Log` of each partition, with keys such as `("fruit", 0)`. `open_log` creates one,
  in a directory such as `fruit-0`. Kafka uses the same names.
- `leader` is the host and the port of the broker that clients write to. You have one broker, with
  the id `BROKER_ID`, so it is the **leader** of all partitions.
- `changed` is a lock: two threads must not write to a log at once. From chapter 6 on, requests also
  wait for each other with it.

### Your turn: frames, versions and topics

```py
def read_frame(stream: BufferedIOBase) -> bytes | None:
    """Return the next message, without its length; None if the stream ends before it does."""
    ...
```

The length has four bytes, as in the request by hand. `stream.read(n)` waits for `n` bytes, and
returns fewer only if the client has disconnected. The next frame may follow at once.

```py
API_VERSIONS_RESPONSE = layout("error:int16 apis:[ key:int16 min_version:int16 max_version:int16 ]")
```

```py
def api_versions(request: Fields) -> Fields:
    """Return the versions in APIS, and an error unless APIS has this request's key and version."""
    ...
```

Here, `request` is the header, with `key` and `version`. A client starts with the newest version
that it knows. If your broker does not have it, the error is `UNSUPPORTED_VERSION` instead of
`NO_ERROR`, and the client needs the list all the more.

```py
METADATA_REQUEST = layout("topics:[ topic:string ] may_create:int8=1")
METADATA_RESPONSE = layout("""
    throttle_ms:int32=0 brokers:[ id:int32 host:string port:int32 rack_length:int16=-1 ]
    cluster:string controller_id:int32
    topics:[ error:int16=0 topic:string is_internal:int8=0 partitions:[
        error:int16=0 partition:int32 leader_id:int32 replicas:[ id:int32 ] in_sync:[ id:int32 ]
    ] ]""")
```

```py
def metadata(request: Fields) -> Fields:
    """Return the address of the leader, and the requested topics; all if the request has none."""
    ...
```

The given `describe(name)` returns an element of `topics`. It creates a topic that does not exist,
as Kafka does by default. The name of the cluster is your choice, and the *controller*, the broker
that manages the cluster, is your only one.

<details><summary>Solution</summary>

```py
def read_frame(stream: BufferedIOBase) -> bytes | None:
    """Return the next message, without its length; None if the stream ends before it does."""
    start = stream.read(4)
    message = stream.read(length := int.from_bytes(start))
    return message if len(start) == 4 and len(message) == length else None
```

```py
def api_versions(request: Fields) -> Fields:
    """Return the versions in APIS, and an error unless APIS has this request's key and version."""
    apis = [Fields(key=key, min_version=version, max_version=version) for key, version in APIS]
    is_known = (request.key, request.version) in APIS
    return Fields(error=NO_ERROR if is_known else UNSUPPORTED_VERSION, apis=apis)
```

```py
def metadata(request: Fields) -> Fields:
    """Return the address of the leader, and the requested topics; all if the request has none."""
    names = {each.topic for each in request.topics} or {topic for topic, _ in logs}
    host, port = leader
    brokers = [Fields(id=BROKER_ID, host=host, port=port)]
    topics = [describe(name) for name in sorted(names)]
    return Fields(brokers=brokers, cluster="my-cluster", controller_id=BROKER_ID, topics=topics)
```

This puts the solutions into your file, and keeps a copy of it. Leave out those that you have:

```python
use_solution("read_frame", "api_versions", "metadata")
```
</details>
'''

# %%
check_chapter(4, must_pass="all")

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
its topics. There are none until you ask for one: add `-t fruit`. (kcat is a command-line client for
Kafka: `apt install kcat` or `brew install kcat`.) To watch a client at work, add
`print(header)` to `Connection.handle`.

The address that you configure in a client is called the **bootstrap server**. The client uses it
only for its first questions. Then it connects to the addresses in the Metadata response.

## The full broker

- **Many versions.** minikafka knows all versions that today's clients use
  (`broker/requests/routes.py::APIS`). It declares each message once, as a class such as
  `protocol/api/metadata.py::MetadataResponse`, and generates the functions that read and write it.
  `minikafka api Metadata` prints the fields of each version.
- **Limits.** If a client announces a message of two gigabytes, your broker waits for it, and keeps
  all of it in memory. The full broker closes the connection, and has
  [other limits](../docs/limits.md), too.
- **No thread per connection.** One thread serves all clients
  (`broker/network/connection.py::Connection`), so thousands can be connected.

## What to remember

- A frame is a length and a message. A request has an API key, a version, a correlation id and its
  fields.
- A client first asks for the known versions, and uses the highest one that both sides know.
- Metadata tells the client which topics exist, and which broker leads each partition.

## In Apache Kafka

- **Clients connect to each leader directly.** So they must be able to reach every broker, at the
  address in its `advertised.listeners`. Give them two or three bootstrap servers, in case one is
  down.
- **Pools of threads.** By default, three threads read and write the sockets of a listener, and
  eight handle the requests (`num.network.threads`, `num.io.threads`).
- **Create topics yourself.** By default, a topic that Kafka creates on first use has one partition
  and no copy on another broker. `auto.create.topics.enable=false` turns this off.
- **Two responses differ from yours.** In a Metadata request, an empty list means no topics, and a
  null list (length -1) means all. And with `UNSUPPORTED_VERSION`, Kafka lists only the versions of
  ApiVersions itself, so the client has to ask again.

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
