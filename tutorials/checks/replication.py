"""Chapter 8: a leader and its followers lose no acknowledged record.

The checks are the controller: they start an in-sync follower as the next leader, with a higher
epoch. Where the order of events matters, a check plays a follower or the network itself.
"""

import contextlib
import socket
import tempfile
from collections.abc import Callable, Generator, Sequence
from pathlib import Path
from typing import Final

from ...protocol.api.fetch import FetchRequest
from ...protocol.api.offset_for_leader_epoch import (
    OffsetForLeaderEpochRequest,
    OffsetForLeaderEpochRequestPartition,
    OffsetForLeaderEpochRequestTopic,
)
from ...protocol.schema import schema_of
from . import programs
from .missing import Missing, expect
from .programs import (
    HOST,
    Connection,
    ReaderBroker,
    require,
    wait_until,
)
from .records import (
    LATEST,
    batch_of,
    create,
    fetch,
    fetch_request,
    find_offset,
    produce,
    produced,
)
from .story import Producer, Story, under_load

TOPIC: Final = "fruit"
SHORT_TIMEOUT_MS: Final = 100
COPY_HINT: Final = (
    "Append each complete batch from the leader to the log, and nothing else. The follower must "
    "have it on the disk before it fetches again."
)
WATERMARK_HINT: Final = (
    "Which replicas may be the next leader, and which records is each of them certain to have?"
)
ACKS_HINT: Final = (
    "Which replicas have the batch when wait_for_replicas returns True? Mind the unit of "
    "timeout_ms."
)
TRUNCATION_HINT: Final = (
    "Write down both logs with their epochs. What does the follower have when it starts to fetch?"
)


class Pair:
    """Two brokers, A and B, that are in sync. A starts as the leader, and B is not running."""

    def __init__(self, leader: ReaderBroker, follower: ReaderBroker, hint: str) -> None:
        self.leader, self.follower = leader, follower
        self._names = {leader: "A", follower: "B"}
        self._epoch = 0
        leader.restart("--in-sync", follower.port)
        self.story = Story(leader, TOPIC, hint)
        self.story.note("A is the leader in epoch 0, and B is its in-sync follower.")
        self.producer = Producer(leader, self.story)

    def follow(self, address: str = "") -> None:
        """Start the follower."""
        self.follower.restart("--follow", address or self.leader.bootstrap_servers)

    def follow_and_write(self, value: str) -> None:
        """Start the follower, and write a record with acks=all."""
        self.follow()
        self.story.note(f"{self._names[self.follower]} starts as the follower.")
        with Connection(self.leader) as connection:
            connection.send(self.producer.request(value))
            _wait_for_copy(self.follower, value, TRUNCATION_HINT if self._epoch else COPY_HINT)
            self.producer.note_response(value, connection.receive(ACKS_HINT))

    def kill_follower(self) -> None:
        """Let the follower crash."""
        self.follower.kill()
        self.story.note(f"{self._names[self.follower]} is killed.")

    def fail_over(self, *, waits: bool = True) -> None:
        """Cut the power of both, and start the follower as a leader that waits for the other."""
        self.leader.cut_power()
        self.follower.cut_power()
        self.leader, self.follower, self._epoch = self.follower, self.leader, self._epoch + 1
        in_sync = ("--in-sync", self.follower.port) if waits else ()
        self.leader.restart("--epoch", self._epoch, *in_sync)
        name = self._names[self.leader]
        self.story.note(f"The power fails. {name} starts as the leader in epoch {self._epoch}.")

    def expect_agreement(self) -> None:
        """Start the follower; raise Missing unless it ends up with all that the leader has."""
        self.follow_and_write("dates")
        self.story.expect_all(self.leader)
        self.expect_all_on_follower()

    def expect_all_on_follower(self) -> None:
        """Raise Missing unless the follower, as the only broker, has all acknowledged records."""
        self.fail_over(waits=False)
        self.story.expect_all(self.leader)


def follower_copies(broker: ReaderBroker) -> None:
    """A follower copies the log, and can replace the leader."""
    with _another(broker) as leader, _another(broker) as follower:
        leader.start()
        story = Story(leader, TOPIC, COPY_HINT)
        producer = Producer(leader, story)
        producer.write(leader, "apples")
        producer.write(leader, "figs")
        follower.restart("--follow", leader.bootstrap_servers)
        _wait_for_copy(follower, "figs", COPY_HINT)
        expect(
            produce(follower, TOPIC, batch_of("melons")).error_code != 0,
            "The follower accepts a record from a producer.",
            "Return error 6 (NOT_LEADER): only the leader appends new records.",
        )
        # The copy of a later record shows that the follower has fetched again.
        create(leader, "nuts")
        produce(leader, "nuts", batch_of("walnuts"))
        _wait_for_copy(follower, "walnuts", COPY_HINT)
        story.note("A follower copies the log, and fetches again.")
        follower.cut_power()
        follower.restart()
        story.note("The power fails. The follower starts as the leader.")
        story.expect_all(follower)


def consumers_read_what_is_safe(broker: ReaderBroker) -> None:
    """No record that a consumer has read is lost with the leader."""
    with _pair(broker, WATERMARK_HINT) as pair:
        pair.story.note("B is not running.")
        pair.producer.write(pair.leader, "plums", acks=1)
        pair.story.expect_all(pair.leader)
        pair.expect_all_on_follower()


def high_watermark_rises(broker: ReaderBroker) -> None:
    """The high watermark follows the slowest in-sync follower."""
    with _another(broker) as leader:
        leader.restart("--in-sync", 2, 3)
        create(leader, TOPIC)
        for value in ("apples", "figs", "pears"):
            produce(leader, TOPIC, batch_of(value), acks=1)
        ends: dict[int, int] = {}
        for follower, end, expected in ((2, 2, 0), (4, 0, 0), (4, 1, 0), (3, 3, 2), (2, 3, 3)):
            ends[follower] = end
            leader.ask(fetch_request(TOPIC, end, follower=follower))
            for found in (len(fetch(leader, TOPIC)), find_offset(leader, TOPIC, LATEST)):
                expect(
                    found == expected,
                    f"The high watermark is {found}, not {expected}. The leader has 3 records, "
                    f"in_sync is [2, 3], and the followers have fetched from the offsets {ends}.",
                    WATERMARK_HINT,
                )


def acknowledged_records_survive(broker: ReaderBroker) -> None:
    """No record that is acknowledged with acks=all is lost with the leader."""
    with _pair(broker, ACKS_HINT) as pair:
        pair.follow_and_write("apples")
        # Only at the high watermark itself does a record show a comparison that is off by one.
        wait_until(
            lambda: find_offset(pair.leader, TOPIC, LATEST) == 1,
            "The high watermark does not rise after the follower has copied a record.",
            WATERMARK_HINT,
        )
        pair.kill_follower()
        # The retry finds its record in the leader's log, and the figs are above the high watermark.
        for value in ("plums", "plums", "figs"):
            request = pair.producer.request(value, timeout_ms=SHORT_TIMEOUT_MS)
            response = pair.leader.ask(request, ACKS_HINT)
            if produced(response).error_code == 0:
                pair.producer.note_response(value, response)
                break
        pair.expect_all_on_follower()


def all_followers_are_awaited(broker: ReaderBroker) -> None:
    """acks=all waits for each in-sync follower, and for no other."""
    with _another(broker) as leader:
        leader.restart("--in-sync", 2, 3)
        producer = Producer(leader, Story(leader, TOPIC, ACKS_HINT))
        # The followers 4 and 5 are not in sync. In the second round, 4 is behind.
        for end, value, fast, slow, other in ((1, "plums", 2, 3, 4), (2, "figs", 3, 2, 5)):
            request = producer.request(value, timeout_ms=SHORT_TIMEOUT_MS)
            leader.ask(request, ACKS_HINT)
            for follower in (fast, other):
                leader.ask(fetch_request(TOPIC, end, follower=follower))
            if produced(leader.ask(request, ACKS_HINT)).error_code == 0:
                story = (
                    f"The followers 2 and 3 are in sync, but only {fast} copies {value!r}.",
                    f"Follower {other}, which is not in sync, copies it, too.",
                    f"{value!r} is acknowledged at offset {end - 1}, with acks=all.",
                    f"The leader fails, and follower {slow} replaces it.",
                )
                raise Missing(f"{value!r} is lost.", ACKS_HINT, story)
            leader.ask(fetch_request(TOPIC, end, follower=slow))
            expect(
                produced(leader.ask(request, ACKS_HINT)).error_code == 0,
                f"All in-sync followers have {value!r}, but it is not acknowledged.",
                "log.follower_ends can have followers that are not in sync.",
            )


def epochs_have_ends(broker: ReaderBroker) -> None:
    """A leader knows where each epoch ends in its log."""
    require(broker, OffsetForLeaderEpochRequest)
    with _another(broker) as leader:
        for epoch in (1, 3):
            leader.restart("--epoch", epoch)
            create(leader, TOPIC)
            produce(leader, TOPIC, batch_of("apples", "figs"))
        for epoch, expected in enumerate([(-1, 0), (1, 2), (1, 2), (3, 4), (3, 4)]):
            partition = OffsetForLeaderEpochRequestPartition(partition=0, leader_epoch=epoch)
            topic = OffsetForLeaderEpochRequestTopic(topic=TOPIC, partitions=[partition])
            topics = leader.ask(OffsetForLeaderEpochRequest(topics=[topic])).topics
            found = [(p.leader_epoch, p.end_offset) for each in topics for p in each.partitions]
            expect(
                found == [expected],
                f"In a log with records of the epochs [1, 1, 3, 3], the fields epoch and end for "
                f"epoch {epoch} are {found}, not {[expected]}.",
                "An epoch ends where the next one in the log starts, the last one with the log.",
            )


def old_leader_truncates(broker: ReaderBroker) -> None:
    """An old leader deletes what the new one does not have."""
    with _pair(broker, TRUNCATION_HINT) as pair:
        pair.follow_and_write("apples")
        pair.kill_follower()
        _write_while_alone(pair, "plums")
        pair.fail_over()
        _write_while_alone(pair, "melons")
        pair.expect_agreement()


def leaders_that_alternate_agree(broker: ReaderBroker) -> None:
    """Two brokers that have led in turn, each without the other, agree on one log."""
    hint = (
        "The follower's log has the epochs [0, 2], and the leader's [1, 3]. After a truncation, a "
        "log can end with another epoch that the leader lacks, so ask again."
    )
    with _pair(broker, hint) as pair:
        _write_while_alone(pair, "plums")
        for value in ("melons", "limes", "figs"):
            pair.fail_over()
            _write_while_alone(pair, value)
        pair.expect_agreement()


def shorter_epoch_is_completed(broker: ReaderBroker) -> None:
    """A follower truncates where a common epoch ends in its own log, if that comes first."""
    hint = (
        "The follower's log has the epochs [0, 1], and the leader's [0, 0]. Epoch 0 ends earlier "
        "in the follower's own log, and end_of_epoch works for that one, too."
    )
    with _pair(broker, hint) as pair:
        pair.follow_and_write("apples")
        pair.kill_follower()
        for value in ("plums", "melons"):
            _write_while_alone(pair, value)
            pair.fail_over()
        pair.expect_agreement()


def follower_keeps_what_is_safe(broker: ReaderBroker) -> None:
    """A follower deletes no acknowledged record, even if it cannot fetch it again."""
    hint = "Delete only the batches that the leader does not have: it may fail at any moment."
    with _pair(broker, hint) as pair, socket.create_server((HOST, 0)) as network:
        pair.follow_and_write("apples")
        pair.fail_over()  # The logs get two epochs in common.
        pair.follow_and_write("figs")
        pair.kill_follower()
        _write_while_alone(pair, "plums")
        pair.fail_over()
        pair.follow(f"{HOST}:{network.getsockname()[1]}")
        _relay_until_fetch(network, pair)
        pair.story.note("B starts as the follower and truncates its log, but has not fetched yet.")
        pair.expect_all_on_follower()


def records_survive_failovers_under_load(broker: ReaderBroker) -> None:
    """Two failovers under load neither lose nor duplicate a record."""
    with _pair(broker, f"{ACKS_HINT} {TRUNCATION_HINT}") as pair:
        producers = [Producer(pair.leader, pair.story) for _ in range(3)]
        pair.follow()
        for name in ("fig", "plum"):
            with under_load(pair.leader, producers, name):
                pair.fail_over()
            pair.follow()
            for producer in producers:
                producer.retry(pair.leader)
        pair.expect_all_on_follower()


@contextlib.contextmanager
def _another(broker: ReaderBroker) -> Generator[ReaderBroker]:
    """Provide a broker of the same file with a directory of its own. It is not running yet."""
    other = ReaderBroker(broker.file, Path(tempfile.mkdtemp(dir=broker.directory)))
    try:
        yield other
    finally:
        other.kill()


@contextlib.contextmanager
def _pair(broker: ReaderBroker, hint: str) -> Generator[Pair]:
    with _another(broker) as first, _another(broker) as second:
        yield Pair(first, second, hint)


def _write_while_alone(pair: Pair, value: str) -> None:
    """Write a record that only the leader gets."""
    offset = produce(pair.leader, TOPIC, batch_of(value), acks=1).base_offset
    pair.story.note(f"Only the leader stores {value!r}, at offset {offset}.")


def _wait_for_copy(follower: ReaderBroker, value: str, hint: str) -> None:
    """Wait until a file of the follower contains a value."""

    def has_value() -> bool:
        follower.expect_no_exception()
        files = (each for each in follower.directory.rglob("*") if each.is_file())
        return any(value.encode() in each.read_bytes() for each in files)

    try:
        wait_until(has_value, f"The follower does not copy {value!r} from its leader.", hint)
    except Missing as missing:
        missing.hint = follower.stop_and_explain(missing.hint)
        raise


def _relay_until_fetch(network: socket.socket, pair: Pair) -> None:
    """Pass the follower's requests to the leader, and its responses back, up to the first Fetch."""
    network.settimeout(programs.DEADLINE_S)
    try:
        with (
            network.accept()[0] as follower,
            socket.create_connection((HOST, pair.leader.port), programs.DEADLINE_S) as leader,
        ):
            follower.settimeout(programs.DEADLINE_S)
            while int.from_bytes((request := _frame(follower))[4:6]) != schema_of(FetchRequest).key:
                leader.sendall(request)
                follower.sendall(_frame(leader))
    except OSError as error:
        pair.follower.expect_no_exception()
        raise Missing("The follower does not start to fetch.", TRUNCATION_HINT) from error


def _frame(connection: socket.socket) -> bytes:
    with connection.makefile("rb") as stream:
        if not (start := stream.read(4)):
            raise ConnectionError
        return start + stream.read(int.from_bytes(start))


CHECKS: Final[Sequence[Callable[[ReaderBroker], None]]] = (
    follower_copies,
    consumers_read_what_is_safe,
    high_watermark_rises,
    acknowledged_records_survive,
    all_followers_are_awaited,
    epochs_have_ends,
    old_leader_truncates,
    leaders_that_alternate_agree,
    shorter_epoch_is_completed,
    follower_keeps_what_is_safe,
    records_survive_failovers_under_load,
)
