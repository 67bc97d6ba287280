"""Chapters 4 to 6: a broker lists topics, stores records and returns them."""

import time
from collections.abc import Callable, Sequence
from typing import Final

from ...protocol.api.api_versions import ApiVersionsRequest
from ...protocol.api.fetch import FetchRequest
from ...protocol.api.init_producer_id import InitProducerIdRequest
from ...protocol.api.list_offsets import (
    ListOffsetsRequest,
)
from ...protocol.api.metadata import MetadataRequest, MetadataRequestTopic
from ...protocol.api.produce import ProduceRequest
from ...protocol.errors import ErrorCode
from .disk import FLUSH_HINT
from .missing import expect
from .programs import FOREVER_MS, HOST, Connection, ReaderBroker, expect_success, require
from .records import (
    EARLIEST,
    LATEST,
    TIME_MS,
    batch_of,
    fetch,
    fetch_request,
    fetched,
    find_offset,
    produce,
)
from .story import CRASH, POWER_FAILURE, Producer, Story, under_load

TOPIC: Final = "fruit"
SHORT_WAIT_MS: Final = 200
RETRY_HINT: Final = (
    "A retry has the same producer_id, producer_epoch and sequence as the first attempt, and every "
    "other batch differs in one of them. The log has to know them after a restart, too."
)


# Chapter 4


def versions_are_listed(broker: ReaderBroker) -> None:
    """ApiVersions lists the requests that the broker understands."""
    expect_success(broker.ask(ApiVersionsRequest()).error_code, "ApiVersions")
    require(broker, ApiVersionsRequest, MetadataRequest)


def frames_are_read(broker: ReaderBroker) -> None:
    """Requests can arrive in pieces, and several at once."""
    with Connection(broker) as connection:
        frame = connection.frame(ApiVersionsRequest())
        hint = "Read exactly four bytes, and then as many as they say."
        connection.send_bytes(frame[:2])
        broker.ask(ApiVersionsRequest())  # The broker has time to read the piece alone.
        connection.send_bytes(frame[2:] + frame[:6])
        connection.receive(hint)  # So the broker has read the next request's start without its end.
        connection.send_bytes(frame[6:] + frame)
        for _ in range(2):
            connection.receive(hint)
        connection.send_bytes(len(frame).to_bytes(4) + frame[4:])  # Four bytes are missing.
        expect(
            not connection.is_answered_after_its_end(),
            "The broker answers a request of which only a part has arrived.",
            "read_frame returns None if the stream ends before the message does.",
        )


def newer_versions_are_refused(broker: ReaderBroker) -> None:
    """A client that starts with a newer version of ApiVersions learns the right one."""
    with Connection(broker) as connection:
        connection.send(ApiVersionsRequest(client_software_name="check"), version=3)
        response = connection.receive()
    expect(
        response.error_code == ErrorCode.UNSUPPORTED_VERSION and response.api_keys,
        f"ApiVersions in version 3 returns error {response.error_code}, not 35 with the list.",
        "Answer unknown versions of ApiVersions as version 0, with error 35 (UNSUPPORTED_VERSION).",
    )


def topics_are_listed(broker: ReaderBroker) -> None:
    """Metadata creates topics and lists them."""
    for asked, expected in (("fruit", ["fruit"]), ("nuts", ["nuts"]), (None, ["fruit", "nuts"])):
        wanted = [MetadataRequestTopic(name=asked)] if asked else None
        response = broker.ask(MetadataRequest(topics=wanted))
        addresses = {each.node_id: (each.host, each.port) for each in response.brokers}
        expect(
            (HOST, broker.port) in addresses.values(),
            f"Metadata returns the brokers {addresses}, without {HOST}:{broker.port}.",
            "Clients connect to the address in the field brokers. Return the leader's.",
        )
        which = f"Metadata for the topic {asked!r}" if asked else "Metadata for all topics"
        names = sorted(each.name for each in response.topics if not each.is_internal)
        expect(
            names == expected,
            f"{which} lists {names} in the field topics, not {expected}.",
            "List each requested topic once. No names: list each topic of the broker once.",
        )
        for topic in response.topics:
            expect_success(topic.error_code, which)
            numbers = sorted(each.partition_index for each in topic.partitions)
            expect(
                numbers and numbers == [*range(len(numbers))],
                f"{which} lists {numbers} in the field partitions.",
                "List each partition once, from 0 on.",
            )
            expect(
                all(each.leader_id in addresses for each in topic.partitions),
                f"{which} has a leader_id that is not one of the brokers {[*addresses]}.",
                "The id in the field brokers is the one that leads the partitions.",
            )


# Chapter 5


def batches_are_appended(broker: ReaderBroker) -> None:
    """Produce appends batches and returns their offsets."""
    require(broker, ProduceRequest, FetchRequest)  # Some clients write only to brokers with Fetch.
    later = batch_of("pears", "plums", time_ms=TIME_MS + 100)
    for expected, batch in ((0, batch_of("apples", "figs")), (2, later)):
        response = produce(broker, TOPIC, batch)
        expect_success(response.error_code, "Produce")
        expect(
            response.base_offset == expected,
            f"Produce returns offset {response.base_offset}, not {expected}.",
            "Return the offset of the first record. The batch before it had two. Both have the "
            "producer_id -1, so the second one is not a retry.",
        )


def damaged_batches_are_refused(broker: ReaderBroker) -> None:
    """Produce refuses a damaged batch."""
    response = produce(broker, TOPIC, batch_of("apples").replace(b"apples", b"apple?"))
    expect(
        response.error_code != 0,
        "Produce accepts a batch whose checksum is wrong.",
        "Return error 2 (CORRUPT_MESSAGE), and do not append the batch.",
    )


def retries_are_stored_once(broker: ReaderBroker) -> None:
    """A record whose response is lost is stored once, also after a crash."""
    require(broker, InitProducerIdRequest)
    story = Story(broker, "retries", RETRY_HINT)
    first, second = Producer(broker, story), Producer(broker, story)
    first.write_and_lose_response(broker, "apples")
    first.retry(broker)
    first.write(broker, "figs")
    story.note("A second producer sends 'pears', with sequence number 0.", "pears")
    second.write(broker, "pears")
    second.next_epoch()
    story.note("It raises its epoch, and sends 'dates' with sequence number 0.", "dates")
    second.write(broker, "dates")
    first.write_and_lose_response(broker, "plums")
    first.write_and_lose_response(broker, "limes")  # A retry is not always of the last batch.
    broker.restart()
    story.note(CRASH)
    first.retry(broker)


def records_survive_a_power_failure(broker: ReaderBroker) -> None:
    """An acknowledged record survives a power failure."""
    story = Story(broker, "power", FLUSH_HINT)
    Producer(broker, story).write(broker, "apples")
    broker.cut_power()
    story.note(POWER_FAILURE)
    broker.start()
    Producer(broker, story).write(broker, "figs")


def records_survive_failures_under_load(broker: ReaderBroker) -> None:
    """A crash and a power failure under load neither lose nor duplicate a record."""
    story = Story(broker, "load", f"{FLUSH_HINT} {RETRY_HINT}")
    producers = [Producer(broker, story) for _ in range(3)]
    for name, fail, event in (
        ("fig", broker.kill, CRASH),
        ("plum", broker.cut_power, POWER_FAILURE),
    ):
        with under_load(broker, producers, name):
            fail()
        story.note(event)
        broker.start()
        for producer in producers:
            producer.retry(broker)
    story.expect_no_gaps()


# Chapter 6


def records_are_fetched(broker: ReaderBroker) -> None:
    """Fetch returns the batches from an offset on."""
    for offset, expected in ((0, ["apples", "figs", "pears", "plums"]), (3, ["pears", "plums"])):
        found = [*fetch(broker, TOPIC, offset).values()]
        expect(
            found == expected,
            f"Fetch from offset {offset} returns {found} in the field entries, not {expected}.",
            "Return the bytes of the file from the batch with this offset on.",
        )


def fetch_waits(broker: ReaderBroker) -> None:
    """At the end of the log, Fetch waits for max_wait_ms."""
    began_s = time.perf_counter()
    request = fetch_request(TOPIC, 4, max_wait_ms=SHORT_WAIT_MS)
    broker.ask(request, "The wait ends after max_wait_ms, which is in milliseconds.")
    expect(
        time.perf_counter() - began_s > SHORT_WAIT_MS / 1000 * 0.9,
        f"Without a new record, Fetch responds before max_wait_ms={SHORT_WAIT_MS} is over.",
        "Wait with `changed`. Otherwise the consumer asks again at once.",
    )


def fetch_ends_its_wait(broker: ReaderBroker) -> None:
    """Fetch responds as soon as one of its partitions has a record."""
    topics = broker.ask(MetadataRequest(topics=[MetadataRequestTopic(name="news")])).topics
    request = fetch_request("news", *[0] * len(topics[0].partitions), max_wait_ms=FOREVER_MS)
    hint = "A record has arrived in one partition. Do not wait for records in the others."
    with Connection(broker) as connection:
        connection.send(request)
        fetch(broker, "news")  # The broker has time to start the wait.
        produce(broker, "news", batch_of("cherries"))
        expect(
            fetched(connection.receive(hint)) == {0: "cherries"},
            "A consumer that waits at the end of the log does not get the new record.",
            "Read the logs again after the wait.",
        )
    hint = "Look at all partitions. One has a record already, so there is no reason to wait."
    broker.ask(request, hint)
    request.topics[0].partitions.reverse()
    broker.ask(request, hint)


def offsets_are_found(broker: ReaderBroker) -> None:
    """ListOffsets finds the start of the log, its end, and a time."""
    require(broker, ListOffsetsRequest)
    for name, time_ms, expected in (
        ("EARLIEST", EARLIEST, {0}),
        ("LATEST", LATEST, {4}),
        ("the time of the record at offset 1", TIME_MS + 10, {0, 1}),
        ("a time between the records at the offsets 1 and 2", TIME_MS + 50, {2}),
        ("a time after the last record", TIME_MS + 1000, {-1}),
    ):
        found = find_offset(broker, TOPIC, time_ms)
        expect(
            found in expected,
            f"ListOffsets for {name} returns offset {found}, not {min(expected)}.",
            "The log has two batches with two records each. Its end is the offset of the next "
            "record, and last_time_ms in the header of a batch is the time of its last record.",
        )


CHECKS: Final[dict[int, Sequence[Callable[[ReaderBroker], None]]]] = {
    4: (versions_are_listed, frames_are_read, newer_versions_are_refused, topics_are_listed),
    5: (
        batches_are_appended,
        damaged_batches_are_refused,
        retries_are_stored_once,
        records_survive_a_power_failure,
        records_survive_failures_under_load,
    ),
    6: (records_are_fetched, fetch_waits, fetch_ends_its_wait, offsets_are_found),
}
