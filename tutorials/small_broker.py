"""A message broker in one file. Kafka's clients use it as they are.

    python small_broker.py 9092                            a broker; its files are in data-9092

    python small_broker.py 9092 --in-sync 9093             a leader that waits for its follower
    python small_broker.py 9093 --follow 127.0.0.1:9092    this follower
    python small_broker.py 9093 --epoch 1                  the follower replaces the failed leader

Each chapter of the tutorials adds a section, and a few lines to earlier sections: those that end in
its number, as in `# chapter 3`. The broker has no transactions and no passwords, and keeps old
records forever. It has no controller: you choose the leader, its epoch and the in-sync replicas.
"""

import argparse
import json
import os
import random
import socket
import socketserver
import struct
import threading
import time
import uuid
from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from io import BufferedIOBase, BytesIO
from pathlib import Path
from types import SimpleNamespace
from typing import Any, BinaryIO
from urllib.parse import quote, unquote

# --- chapter 1: a log is a file ---

ENTRY_START = struct.Struct(">qi")
"""The two numbers before the body of an entry: its offset, and the length of the body."""


def read_entries(file: BinaryIO) -> Iterator[tuple[int, bytes]]:
    """Yield the offset and the body of each entry, from the file's start up to a torn write."""
    file.seek(0)
    while len(start := file.read(ENTRY_START.size)) == ENTRY_START.size:
        offset, length = ENTRY_START.unpack(start)
        body = file.read(length)
        if len(body) != length:
            return
        if not is_intact(body):  # chapter 3
            return  # chapter 3
        yield offset, body


class Log:
    """A file of entries. Each entry has an offset: 0, 1, 2 and so on."""

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        self.file = path.open("r+b")
        self.size = 0  # the position at which the next entry starts
        self.next_offset = 0
        self.index: list[tuple[int, int]] = []  # chapter 2
        self.producers: dict[object, int] = {}  # chapter 5
        self.epochs: dict[int, int] = {}  # chapter 8
        self.follower_ends: dict[int, int] = {}  # chapter 8
        self.recover()  # chapter 2
        # The file and its name in the directories may still be only in the page cache.
        os.fsync(self.file.fileno())
        if os.name == "posix":  # On Windows, os.open cannot open a directory.
            for directory in path.parents[:3]:
                descriptor = os.open(directory, os.O_RDONLY)
                os.fsync(descriptor)
                os.close(descriptor)

    def append(self, body: bytes) -> int:
        """Add an entry to the log, so that it survives a power failure, and return its offset."""
        offset = self.next_offset
        self.file.seek(self.size)
        self.file.write(ENTRY_START.pack(offset, len(body)) + body)
        self.file.flush()
        os.fsync(self.file.fileno())
        self.advance(offset, body)
        return offset

    def advance(self, offset: int, body: bytes) -> None:
        """Move the end of the log past an entry that is in the file."""
        self.index.append((offset, self.size))  # chapter 2
        self.size += ENTRY_START.size + len(body)
        self.next_offset = offset + 1
        self.next_offset += header_of(body).last_offset_delta  # chapter 3
        self.producers[producer_of(body)] = offset  # chapter 5
        self.epochs.setdefault(header_of(body).leader_epoch, offset)  # chapter 8

    # --- chapter 8: truncation ---

    def truncate(self, offset: int) -> None:
        """Delete the entries that start at this offset or later."""
        self.file.truncate(next((at for first, at in self.index if first >= offset), self.size))
        os.fsync(self.file.fileno())
        self.size, self.next_offset, self.index, self.producers, self.epochs = 0, 0, [], {}, {}
        self.recover()

    # --- chapter 2: an index, and recovery after a crash ---

    def recover(self) -> None:
        """Continue after the complete entries of an earlier run, and leave nothing behind them."""
        for offset, body in read_entries(self.file):
            self.advance(offset, body)
        self.file.truncate(self.size)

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


# --- chapter 3: named fields ---

NUMBERS = {"int8": ">b", "int16": ">h", "int32": ">i", "int64": ">q", "uint32": ">I"}
LENGTHS = {"string": ">h", "bytes": ">i"}
type Layout = dict[str, Any]
"""The type of each field, by its name. The type of a list is the layout of its elements."""


class Fields(SimpleNamespace):
    """Values with names: `Fields(offset=3).offset` is 3."""


def layout(text: str) -> Layout:
    """Parse `name:type`, `name:type=default` and lists, as in `names:[ name:string ]`."""
    nested: list[Layout] = [{}]
    for word in text.split():
        name, _, kind = word.partition(":")
        if word == "]":
            nested.pop()
        elif kind == "[":
            nested.append(nested[-1].setdefault(name, {}))
        else:
            nested[-1][name] = kind
    return nested[0]


def pack(kinds: Layout, fields: Fields) -> bytes:
    """Write fields in the order of a layout. Strings, bytes and lists start with their length."""
    written = b""
    for name, kind in kinds.items():
        try:
            if not isinstance(kind, str):
                elements = [pack(kind, each) for each in getattr(fields, name)]
                written += struct.pack(">i", len(elements)) + b"".join(elements)
            elif kind in LENGTHS:
                value = getattr(fields, name)
                value = value.encode() if kind == "string" else value
                written += struct.pack(LENGTHS[kind], len(value)) + value
            else:
                kind, _, default = kind.partition("=")
                value = getattr(fields, name, int(default)) if default else getattr(fields, name)
                written += struct.pack(NUMBERS[kind], value)
        except (AttributeError, TypeError, struct.error) as error:
            raise ValueError(f"cannot write the field {name}: {error}") from None
    return written


def unpack(kinds: Layout, file: BinaryIO) -> Fields:
    """Read what `pack` has written. A length of -1 gives an empty value."""

    def number(letters: str) -> int:
        return struct.unpack(letters, file.read(struct.calcsize(letters)))[0]

    def value(kind: Any) -> Any:
        if not isinstance(kind, str):
            return [unpack(kind, file) for _ in range(number(">i"))]
        if kind not in LENGTHS:
            return number(NUMBERS[kind.partition("=")[0]])
        content = file.read(max(0, number(LENGTHS[kind])))
        return content.decode() if kind == "string" else content

    return Fields(**{name: value(kind) for name, kind in kinds.items()})


# --- chapter 3: records in Kafka's format ---

BATCH_START = layout("leader_epoch:int32=-1 magic:int8=2 checksum:uint32")
BATCH_HEADER = layout("""
    attributes:int16=0 last_offset_delta:int32 first_time_ms:int64 last_time_ms:int64
    producer_id:int64=-1 producer_epoch:int16=-1 sequence:int32=-1 count:int32""")
HEADER_BYTES = 49
"""The size of both together. The records follow."""


def encode_record(offset_delta: int, key: bytes, value: bytes) -> bytes:
    """Return a record without headers, which has the same time as the first one in its batch."""
    attributes, time_delta, header_count = b"\0", varint(0), varint(0)
    record = attributes + time_delta + varint(offset_delta)
    record += varint(len(key)) + key + varint(len(value)) + value + header_count
    return varint(len(record)) + record


def encode_batch(records: list[tuple[bytes, bytes]]) -> bytes:
    """Return a batch, the body of an entry, with these keys and values and the current time."""
    header = Fields(count=len(records), last_offset_delta=len(records) - 1)
    header.first_time_ms = header.last_time_ms = time.time_ns() // 1_000_000
    content = pack(BATCH_HEADER, header)
    content += b"".join(encode_record(number, *each) for number, each in enumerate(records))
    return pack(BATCH_START, Fields(checksum=checksum(content))) + content


def is_intact(batch: bytes) -> bool:
    """Return whether some bytes are a batch in this format that has not changed since."""
    if len(batch) < HEADER_BYTES:
        return False
    start = unpack(BATCH_START, file := BytesIO(batch))
    return start.magic == 2 and start.checksum == checksum(file.read())


def header_of(batch: bytes) -> Fields:
    """Return the fields before the records."""
    return unpack(BATCH_START | BATCH_HEADER, BytesIO(batch))


def decode_batch(batch: bytes) -> Iterator[tuple[bytes, bytes]]:
    """Yield the key and the value of each record in a batch that `encode_batch` made."""
    records = BytesIO(batch[HEADER_BYTES:])
    for _ in range(header_of(batch).count):
        _length, _attributes, _time_delta, _offset_delta = (read_varint(records) for _ in range(4))
        yield records.read(max(read_varint(records), 0)), records.read(max(read_varint(records), 0))
        _header_count = read_varint(records)


def varint(number: int) -> bytes:
    """Write a small number in one byte, and a larger one in several with seven bits in each."""
    number = 2 * number if number >= 0 else -2 * number - 1  # The lowest bit is the sign.
    written = b""
    while number > 127:
        written += bytes([number % 128 + 128])  # 128 says that another byte follows.
        number //= 128
    return written + bytes([number])


def read_varint(file: BinaryIO) -> int:
    """Read a number that `varint` has written."""
    number, place, byte = 0, 1, 128
    while byte > 127:
        byte = file.read(1)[0]
        number, place = number + byte % 128 * place, place * 128
    return -(number + 1) // 2 if number % 2 else number // 2


def checksum(content: bytes) -> int:
    """Return the CRC-32C of some bytes."""
    crc = 0xFFFFFFFF
    for byte in content:
        crc = crc_of_byte[(crc ^ byte) & 255] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


# The remainder of each byte, so that `checksum` does not have to go through its bits
crc_of_byte = list(range(256))
for _ in range(8):
    crc_of_byte = [crc >> 1 ^ (0x82F63B78 if crc & 1 else 0) for crc in crc_of_byte]


# --- chapter 4: requests and responses ---

NO_ERROR, OFFSET_OUT_OF_RANGE, CORRUPT_MESSAGE, NOT_LEADER, TIMED_OUT = 0, 1, 2, 6, 7
ILLEGAL_GENERATION, UNKNOWN_MEMBER, REBALANCING, UNSUPPORTED_VERSION = 22, 25, 27, 35
BROKER_ID = 1

data_dir = Path("data")
leader = ("127.0.0.1", 9092)
"""The host and the port of the broker that clients write to."""
type Logs = dict[tuple[str, int], Log]
logs: Logs = {}
"""The log of each partition, by the name of its topic and its number in the topic."""
changed = threading.Condition()
"""Lets one request run at a time. A request can wait here until another one changes something."""

REQUEST_HEADER = layout("key:int16 version:int16 correlation_id:int32 client:string")
RESPONSE_HEADER = layout("correlation_id:int32")


def frame(message: bytes) -> bytes:
    """Return a message after its length."""
    return len(message).to_bytes(4) + message


def read_frame(stream: BufferedIOBase) -> bytes | None:
    """Return the next message, without its length; None if the stream ends before it does."""
    start = stream.read(4)
    message = stream.read(length := int.from_bytes(start))
    return message if len(start) == 4 and len(message) == length else None


class Connection(socketserver.StreamRequestHandler):
    """The connection of a client. It has a thread of its own."""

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


API_VERSIONS_KEY = 18
API_VERSIONS_RESPONSE = layout("error:int16 apis:[ key:int16 min_version:int16 max_version:int16 ]")


def api_versions(request: Fields) -> Fields:
    """Return the versions in APIS, and an error unless APIS has this request's key and version."""
    apis = [Fields(key=key, min_version=version, max_version=version) for key, version in APIS]
    is_known = (request.key, request.version) in APIS
    return Fields(error=NO_ERROR if is_known else UNSUPPORTED_VERSION, apis=apis)


METADATA_REQUEST = layout("topics:[ topic:string ] may_create:int8=1")
METADATA_RESPONSE = layout("""
    throttle_ms:int32=0 brokers:[ id:int32 host:string port:int32 rack_length:int16=-1 ]
    cluster:string controller_id:int32
    topics:[ error:int16=0 topic:string is_internal:int8=0 partitions:[
        error:int16=0 partition:int32 leader_id:int32 replicas:[ id:int32 ] in_sync:[ id:int32 ]
    ] ]""")


def metadata(request: Fields) -> Fields:
    """Return the address of the leader, and the requested topics; all if the request has none."""
    names = {each.topic for each in request.topics} or {topic for topic, _ in logs}
    host, port = leader
    brokers = [Fields(id=BROKER_ID, host=host, port=port)]
    topics = [describe(name) for name in sorted(names)]
    return Fields(brokers=brokers, cluster="my-cluster", controller_id=BROKER_ID, topics=topics)


def describe(topic: str) -> Fields:
    """Return a topic and its partitions; a new topic gets two."""
    open_log(topic, 0)
    open_log(topic, 1)
    copies = [Fields(id=BROKER_ID)]
    partitions = [
        Fields(partition=number, leader_id=BROKER_ID, replicas=copies, in_sync=copies)
        for name, number in logs
        if name == topic
    ]
    return Fields(topic=topic, partitions=partitions)


def open_log(topic: str, partition: int) -> Log:
    """Return the log of a partition; create it if there is none."""
    if (topic, partition) not in logs:
        directory = data_dir / f"{quote(topic, safe='')}-{partition}"
        logs[topic, partition] = Log(directory / "00000000000000000000.log")
    return logs[topic, partition]


# --- chapter 5: Produce ---

ACKS_ALL = -1
NO_PRODUCER = -1
PRODUCE_REQUEST = layout("""
    transaction:string acks:int16 timeout_ms:int32
    topics:[ topic:string partitions:[ partition:int32 entries:bytes ] ]""")
PRODUCE_RESPONSE = layout("""
    topics:[ topic:string partitions:[ partition:int32 error:int16 offset:int64 time_ms:int64=-1 ] ]
    throttle_ms:int32=0""")


def for_each_partition(message: Fields, answer: Callable[[str, Fields], Fields]) -> Fields:
    """Answer a list of topics and their partitions with a list of the same form."""

    def answer_topic(topic: str, asked: list[Fields]) -> Fields:
        found = [Fields(partition=each.partition, **vars(answer(topic, each))) for each in asked]
        return Fields(topic=topic, partitions=found)

    return Fields(topics=[answer_topic(each.topic, each.partitions) for each in message.topics])


def produce(request: Fields) -> Fields:
    """Store a batch in each partition, and return its first offset."""

    def answer(topic: str, sent: Fields) -> Fields:
        batches = [batch for _, batch in read_entries(BytesIO(sent.entries))]
        if len(batches) != 1:
            return Fields(error=CORRUPT_MESSAGE, offset=-1)
        return store(open_log(topic, sent.partition), batches[0], request.acks, request.timeout_ms)

    return for_each_partition(request, answer)


def store(log: Log, batch: bytes, acks: int, timeout_ms: int) -> Fields:
    """Store a batch, and return `error` and `offset`. Without followers, all `acks` are alike."""
    if is_follower:  # chapter 8
        return Fields(error=NOT_LEADER, offset=-1)  # chapter 8
    batch = with_epoch(batch)  # chapter 8
    offset = append_once(log, batch)
    changed.notify_all()
    if acks == ACKS_ALL and not wait_for_replicas(log, offset, timeout_ms):  # chapter 8
        return Fields(error=TIMED_OUT, offset=-1)  # chapter 8
    return Fields(error=NO_ERROR, offset=offset)


def producer_of(batch: bytes) -> object:
    """Return a dictionary key that a batch shares with its retries, and with no other batch.

    Return None if its producer does not number its records.
    """
    header = header_of(batch)
    key = header.producer_id, header.producer_epoch, header.sequence
    return None if header.producer_id == NO_PRODUCER else key


def append_once(log: Log, batch: bytes) -> int:
    """Append a batch unless the log has it from an earlier attempt, and return its offset."""
    producer = producer_of(batch)
    if producer is not None and producer in log.producers:
        return log.producers[producer]
    return log.append(batch)


PRODUCER_ID_RESPONSE = layout("throttle_ms:int32=0 error:int16=0 id:int64 epoch:int16=0")


def init_producer_id(_request: Fields) -> Fields:
    """Return an id for a producer that numbers its records, so that the log recognises a retry."""
    return Fields(id=random.getrandbits(63))


# --- chapter 5: Fetch, which some producers look for; chapter 6 writes it ---

FETCH_REQUEST = layout("""
    follower:int32 max_wait_ms:int32 min_bytes:int32=1 max_bytes:int32=1000000 isolation:int8=0
    topics:[ topic:string partitions:[ partition:int32 offset:int64 max_bytes:int32=1000000 ] ]""")
FETCH_RESPONSE = layout("""
    throttle_ms:int32=0 topics:[ topic:string partitions:[ partition:int32 error:int16
        high_watermark:int64 last_stable_offset:int64 aborted_count:int32=0 entries:bytes
    ] ]""")


def fetch(request: Fields) -> Fields:
    """Return the requested entries as soon as there are any, or nothing after max_wait_ms."""

    def has_news() -> bool:
        found = [each for topic in read_logs(request).topics for each in topic.partitions]
        return any(each.entries or each.error for each in found)

    changed.wait_for(has_news, request.max_wait_ms / 1000)
    return read_logs(request)


# --- chapter 6: reading, and ListOffsets ---


def read_logs(request: Fields) -> Fields:
    """Return the response to a Fetch request with the entries that the logs have now."""

    def answer(topic: str, wanted: Fields) -> Fields:
        log = open_log(topic, wanted.partition)
        error = NO_ERROR if 0 <= wanted.offset <= log.next_offset else OFFSET_OUT_OF_RANGE
        entries, end = log.read(wanted.offset, wanted.max_bytes), log.next_offset
        if is_follower:  # chapter 8
            error, entries = NOT_LEADER, b""  # chapter 8
        elif request.follower == CONSUMER:  # chapter 8
            entries = entries_below(end := high_watermark(log), entries)  # chapter 8
        elif error == NO_ERROR:  # chapter 8
            note_progress(log, request.follower, wanted.offset)  # chapter 8
        return Fields(error=error, high_watermark=end, last_stable_offset=end, entries=entries)

    return for_each_partition(request, answer)


LATEST, EARLIEST = -1, -2
LIST_OFFSETS_REQUEST = layout("""
    follower:int32 topics:[ topic:string partitions:[ partition:int32 time_ms:int64 ] ]""")
LIST_OFFSETS_RESPONSE = layout("""
    topics:[ topic:string partitions:[
        partition:int32 error:int16=0 time_ms:int64=-1 offset:int64
    ] ]""")


def find_offset(log: Log, time_ms: int) -> int:
    """Return the offset of the first batch with a record from this time or later; otherwise -1.

    The time can also be EARLIEST, for the start of the log, or LATEST, for its end.
    """
    if time_ms in (EARLIEST, LATEST):
        return 0 if time_ms == EARLIEST else log.next_offset
    batches = read_entries(log.file)
    return next((at for at, batch in batches if header_of(batch).last_time_ms >= time_ms), -1)


def list_offsets(request: Fields) -> Fields:
    """Return the offsets at which a consumer can start."""

    def answer(topic: str, wanted: Fields) -> Fields:
        log = open_log(topic, wanted.partition)
        offset = find_offset(log, wanted.time_ms)
        offset = min(offset, high_watermark(log))  # chapter 8
        return Fields(offset=offset)

    return for_each_partition(request, answer)


# --- chapter 7: committed offsets ---

COORDINATOR_RESPONSE = layout("error:int16=0 id:int32 host:string port:int32")
COMMIT_REQUEST = layout("""
    group:string generation:int32 member_id:string retention_ms:int64
    topics:[ topic:string partitions:[ partition:int32 offset:int64 note:string ] ]""")
COMMIT_RESPONSE = layout("topics:[ topic:string partitions:[ partition:int32 error:int16 ] ]")
OFFSETS_REQUEST = layout("group:string topics:[ topic:string partitions:[ partition:int32 ] ]")
OFFSETS_RESPONSE = layout("""
    topics:[ topic:string partitions:[
        partition:int32 offset:int64 note:string error:int16=0
    ] ]""")


def find_coordinator(_request: Fields) -> Fields:
    """Return the address of the broker that manages a group."""
    host, port = leader
    return Fields(id=BROKER_ID, host=host, port=port)


def offset_commit(request: Fields) -> Fields:
    """Store the offsets at which a group continues. They are records in a log of their own."""
    group, member_id = groups[request.group], request.member_id
    error = group.check(member_id, request.generation) if member_id else NO_ERROR

    def answer(topic: str, sent: Fields) -> Fields:
        if error != NO_ERROR:
            return Fields(error=error)
        key = json.dumps([request.group, topic, sent.partition]).encode()
        batch = encode_batch([(key, b"%d" % sent.offset)])
        return store(open_log("committed-offsets", 0), batch, ACKS_ALL, timeout_ms=5000)

    return for_each_partition(request, answer)


def committed_offset(group: str, topic: str, partition: int) -> int:
    """Return the offset that `offset_commit` has stored last for this partition; otherwise -1."""
    batches = read_entries(open_log("committed-offsets", 0).file)
    committed = dict(record for _, batch in batches for record in decode_batch(batch))
    return int(committed.get(json.dumps([group, topic, partition]).encode(), -1))


def offset_fetch(request: Fields) -> Fields:
    """Return the offsets at which a group continues."""

    def answer(topic: str, wanted: Fields) -> Fields:
        return Fields(offset=committed_offset(request.group, topic, wanted.partition), note="")

    return for_each_partition(request, answer)


# --- chapter 7: groups ---


@dataclass
class Member:
    """A consumer in a group."""

    protocols: dict[str, bytes]
    """Strategies to assign partitions, such as "range", each with the topics of this member."""
    timeout_s: float
    last_seen_s: float = 0
    """The `time.monotonic()` of its last request."""
    assignment: bytes | None = None


@dataclass
class Group:
    """Consumers that share partitions. When one of them comes or goes, a new generation starts."""

    generation: int = 0
    members: dict[str, Member] = field(default_factory=dict[str, Member])
    next_members: dict[str, Member] = field(default_factory=dict[str, Member])
    """Those that have joined for the next generation."""
    is_stable: bool = True
    """False during a rebalance, in which all members have to join again."""

    def join(self, member_id: str, member: Member) -> None:
        """Add a member to the next generation, and return when this generation has started.

        It starts when all current members have joined again, or after the timeout of this member.
        """
        generation = self.generation
        self.next_members[member_id] = member
        self.start_rebalance()

        def is_complete() -> bool:
            return self.generation > generation or self.members.keys() <= self.next_members.keys()

        changed.wait_for(is_complete, member.timeout_s)
        if self.generation == generation:  # The first request that continues starts the next one.
            self.start_generation()

    def check(self, member_id: str, generation: int) -> int:
        """Note that a member is alive, and remove those that were silent for their timeout.

        Return UNKNOWN_MEMBER, ILLEGAL_GENERATION, or NO_ERROR for a member of this generation.
        """
        now_s = time.monotonic()
        if member_id in self.members:
            self.members[member_id].last_seen_s = now_s
        for each, member in list(self.members.items()):
            if now_s - member.last_seen_s > member.timeout_s:
                self.remove(each)
        if member_id not in self.members:
            return UNKNOWN_MEMBER
        return NO_ERROR if generation == self.generation else ILLEGAL_GENERATION

    def start_rebalance(self) -> None:
        """Let all members join again."""
        self.is_stable = False
        changed.notify_all()

    def start_generation(self) -> None:
        """Replace the members by those that have joined again."""
        self.generation += 1
        self.members, self.next_members, self.is_stable = self.next_members, {}, True
        for member in self.members.values():
            member.last_seen_s = time.monotonic()
        changed.notify_all()

    def remove(self, member_id: str) -> None:
        """Remove a member. The others have to join again, to share its partitions."""
        self.members.pop(member_id, None)
        self.start_rebalance()

    def strategy(self) -> str:
        """Return a strategy to assign partitions that all members know."""
        first, *others = (member.protocols for member in self.members.values())
        return next(name for name in first if all(name in each for each in others))


groups: defaultdict[str, Group] = defaultdict(Group)

JOIN_REQUEST = layout("""
    group:string timeout_ms:int32 member_id:string type:string
    protocols:[ strategy:string topics:bytes ]""")
JOIN_RESPONSE = layout("""
    error:int16=0 generation:int32 strategy:string leader_id:string member_id:string
    members:[ member_id:string topics:bytes ]""")
HEARTBEAT_REQUEST = layout("group:string generation:int32 member_id:string")
SYNC_REQUEST = HEARTBEAT_REQUEST | layout("assignments:[ member_id:string assignment:bytes ]")
SYNC_RESPONSE = layout("error:int16 assignment:bytes")
LEAVE_REQUEST = layout("group:string member_id:string")
ERROR_RESPONSE = layout("error:int16")


def join_group(request: Fields) -> Fields:
    """Wait for the next generation, and return it. Its first member, the leader, gets a list."""
    group, member_id = groups[request.group], request.member_id or str(uuid.uuid4())
    protocols = {each.strategy: each.topics for each in request.protocols}
    group.join(member_id, Member(protocols, request.timeout_ms / 1000))

    strategy, first = group.strategy(), next(iter(group.members))
    listed: dict[str, Member] = group.members if member_id == first else {}
    members = [Fields(member_id=name, topics=listed[name].protocols[strategy]) for name in listed]
    ids = {"leader_id": first, "member_id": member_id}
    return Fields(generation=group.generation, strategy=strategy, members=members, **ids)


def sync_group(request: Fields) -> Fields:
    """Store the assignment if it comes from the group leader. Return the member's partitions."""
    group = groups[request.group]
    if error := group.check(request.member_id, request.generation):
        return Fields(error=error, assignment=b"")
    for each in request.assignments:
        if each.member_id in group.members:
            group.members[each.member_id].assignment = each.assignment
    changed.notify_all()
    member = group.members[request.member_id]
    changed.wait_for(lambda: member.assignment is not None or not group.is_stable, member.timeout_s)
    error = REBALANCING if member.assignment is None else NO_ERROR
    return Fields(error=error, assignment=member.assignment or b"")


def heartbeat(request: Fields) -> Fields:
    """Tell a member if it is not in this generation, or else if the group is REBALANCING."""
    group = groups[request.group]
    error = group.check(request.member_id, request.generation)
    return Fields(error=error or (NO_ERROR if group.is_stable else REBALANCING))


def leave_group(request: Fields) -> Fields:
    """Remove a member that stops."""
    groups[request.group].remove(request.member_id)
    return Fields(error=NO_ERROR)


# --- chapter 8: the leader ---

CONSUMER = -1
"""The `follower` of a Fetch request that does not come from a follower."""
leader_epoch = 0
in_sync: list[int] = []
"""The followers that may replace this leader. The id of a follower is its port."""

EPOCH_REQUEST = layout("""
    topics:[ topic:string partitions:[ partition:int32 current_epoch:int32=-1 epoch:int32 ] ]""")
EPOCH_RESPONSE = layout("""
    throttle_ms:int32=0
    topics:[ topic:string partitions:[ error:int16=0 partition:int32 epoch:int32 end:int64 ] ]""")


def note_progress(log: Log, follower: int, offset: int) -> None:
    """Note that a follower has the records below an offset on its disk: it fetches from there."""
    if offset > log.follower_ends.get(follower, 0):
        log.follower_ends[follower] = offset
        changed.notify_all()


def high_watermark(log: Log) -> int:
    """Return the offset below which this leader and all in-sync followers have the records."""
    return min([log.next_offset, *(log.follower_ends.get(each, 0) for each in in_sync)])


def entries_below(end: int, entries: bytes) -> bytes:
    """Return the entries that start below an offset."""
    bodies = [body for offset, body in read_entries(BytesIO(entries)) if offset < end]
    return entries[: sum(ENTRY_START.size + len(body) for body in bodies)]


def wait_for_replicas(log: Log, offset: int, timeout_ms: int) -> bool:
    """Wait until all in-sync replicas have the batch at this offset; False after the timeout."""
    return changed.wait_for(lambda: high_watermark(log) > offset, timeout_ms / 1000)


def with_epoch(batch: bytes) -> bytes:
    """Return a batch with the epoch of this leader. The checksum does not cover this field."""
    start = unpack(BATCH_START, file := BytesIO(batch))
    start.leader_epoch = leader_epoch
    return pack(BATCH_START, start) + file.read()


def end_of_epoch(log: Log, asked: int) -> Fields:
    """Find the log's newest epoch that is not above `asked`, and the offset at its end.

    Return them as `epoch` and `end`. If the log has no such epoch, they are -1 and 0.
    """
    found = max((each for each in log.epochs if each <= asked), default=-1)
    later = [start for each, start in log.epochs.items() if each > asked]
    return Fields(epoch=found, end=min(later, default=log.next_offset))


def offset_for_leader_epoch(request: Fields) -> Fields:
    """Tell a follower where an epoch ends in each of this leader's logs."""
    return for_each_partition(
        request, lambda topic, wanted: end_of_epoch(open_log(topic, wanted.partition), wanted.epoch)
    )


# --- chapter 8: a follower ---

is_follower = False


def copy_batches(log: Log, entries: bytes) -> None:
    """Add the entries that the leader has sent to a log. The last one may be cut off."""
    for _, batch in read_entries(BytesIO(entries)):
        log.append(batch)


def truncate_to_leader(log: Log, ask_leader: Callable[[int], Fields]) -> None:
    """Delete the batches that the leader does not have, and no others.

    `ask_leader(asked)` returns the result of `end_of_epoch` for the leader's log.
    """
    while log.epochs:
        theirs = ask_leader(max(log.epochs))
        end = min(theirs.end, end_of_epoch(log, theirs.epoch).end)
        if end == log.next_offset:
            return
        log.truncate(end)


def follow(port: int) -> None:
    """Copy the leader's logs as long as this program runs."""
    while True:
        with suppress(OSError), socket.create_connection(leader) as connection:
            compared: Logs = {}
            while True:
                compare_new_logs(connection, compared)
                fetch_from_leader(connection, compared, port)
        print(f"There is no leader at {leader[0]}:{leader[1]}.")
        time.sleep(1)


def compare_new_logs(connection: socket.socket, compared: Logs) -> None:
    """Truncate the log of each partition of the leader that is not in `compared`, and add it."""

    def ask_leader(topic: str, partition: int, epoch: int) -> Fields:
        wanted = Fields(topic=topic, partitions=[Fields(partition=partition, epoch=epoch)])
        response = ask(connection, offset_for_leader_epoch, Fields(topics=[wanted]))
        return response.topics[0].partitions[0]

    topics = ask(connection, metadata, Fields(topics=[])).topics
    listed = {(topic.topic, each.partition) for topic in topics for each in topic.partitions}
    with changed:
        for name in listed - compared.keys():
            compared[name] = open_log(*name)
            truncate_to_leader(compared[name], partial(ask_leader, *name))


def fetch_from_leader(connection: socket.socket, compared: Logs, port: int) -> None:
    """Fetch the batches after the end of each log, as a consumer does, and copy them."""
    wanted = [
        Fields(topic=topic, partitions=[Fields(partition=partition, offset=log.next_offset)])
        for (topic, partition), log in compared.items()
    ]
    response = ask(connection, fetch, Fields(follower=port, max_wait_ms=100, topics=wanted))
    with changed:
        for topic in response.topics:
            for each in topic.partitions:
                copy_batches(compared[topic.topic, each.partition], each.entries)


def ask(connection: socket.socket, function: Callable[[Fields], Fields], request: Fields) -> Fields:
    """Send the request that a function of the leader answers, and return the response."""
    key, version = next(api for api, (answer, _, _) in APIS.items() if answer is function)
    _, request_kinds, response_kinds = APIS[key, version]
    header = Fields(key=key, version=version, correlation_id=0, client="follower")
    connection.sendall(frame(pack(REQUEST_HEADER, header) + pack(request_kinds, request)))
    with connection.makefile("rb") as stream:
        if not (message := read_frame(stream)):
            raise ConnectionError("the leader has closed the connection")
    return unpack(RESPONSE_HEADER | response_kinds, BytesIO(message))


# --- chapter 4: start ---

APIS: dict[tuple[int, int], tuple[Callable[[Fields], Fields], Layout, Layout]] = {
    (API_VERSIONS_KEY, 0): (api_versions, {}, API_VERSIONS_RESPONSE),
    (3, 4): (metadata, METADATA_REQUEST, METADATA_RESPONSE),
    (0, 3): (produce, PRODUCE_REQUEST, PRODUCE_RESPONSE),  # chapter 5
    (22, 0): (init_producer_id, {}, PRODUCER_ID_RESPONSE),  # chapter 5
    (1, 4): (fetch, FETCH_REQUEST, FETCH_RESPONSE),  # chapter 5
    (2, 1): (list_offsets, LIST_OFFSETS_REQUEST, LIST_OFFSETS_RESPONSE),  # chapter 6
    (10, 0): (find_coordinator, {}, COORDINATOR_RESPONSE),  # chapter 7
    (8, 2): (offset_commit, COMMIT_REQUEST, COMMIT_RESPONSE),  # chapter 7
    (9, 1): (offset_fetch, OFFSETS_REQUEST, OFFSETS_RESPONSE),  # chapter 7
    (11, 0): (join_group, JOIN_REQUEST, JOIN_RESPONSE),  # chapter 7
    (14, 0): (sync_group, SYNC_REQUEST, SYNC_RESPONSE),  # chapter 7
    (12, 0): (heartbeat, HEARTBEAT_REQUEST, ERROR_RESPONSE),  # chapter 7
    (13, 0): (leave_group, LEAVE_REQUEST, ERROR_RESPONSE),  # chapter 7
    (23, 2): (offset_for_leader_epoch, EPOCH_REQUEST, EPOCH_RESPONSE),  # chapter 8
}
"""By the key and the version of an API: its function, and the layouts of request and response."""


class Server(socketserver.ThreadingTCPServer):
    """Starts a thread for each connection."""

    allow_reuse_address = os.name == "posix"  # On Windows, it would take a port that is in use.
    daemon_threads = True


def main() -> None:
    """Open the logs of an earlier run, and wait for clients."""
    global data_dir, leader
    global is_follower, leader_epoch, in_sync  # chapter 8
    parser = argparse.ArgumentParser()
    parser.add_argument("port", type=int)
    parser.add_argument("--follow", metavar="HOST:PORT")  # chapter 8
    parser.add_argument("--epoch", type=int, default=0)  # chapter 8
    parser.add_argument("--in-sync", type=int, nargs="*", default=[], metavar="PORT")  # chapter 8
    options = parser.parse_args()
    data_dir, leader = Path(f"data-{options.port}"), ("127.0.0.1", options.port)
    leader_epoch, in_sync = options.epoch, options.in_sync  # chapter 8
    with suppress(KeyboardInterrupt), Server(leader, Connection) as server:
        for directory in data_dir.glob("*-*"):
            topic, _, partition = directory.name.rpartition("-")
            open_log(unquote(topic), int(partition))
        if options.follow:  # chapter 8
            host, _, port = options.follow.rpartition(":")  # chapter 8
            leader, is_follower = (host, int(port)), True  # chapter 8
            threading.Thread(target=follow, args=[options.port], daemon=True).start()  # chapter 8
        print(f"The broker listens on 127.0.0.1:{options.port}. Ctrl-C stops it.")
        server.serve_forever()


if __name__ == "__main__":
    main()
