"""The in-sync replicas after fetches, pauses and responses of the controller.

A line of in_sync.txt contains a step and, after `->`, the resulting state: the high watermark, the
committed ISR, and the proposed one. In each scene, broker 1 leads, and brokers 2 and 3 follow. The
leader's epoch has begun at offset 4, which is also the high watermark. Its log is flushed and ends
at 10, and min.insync.replicas is 2.

    fetch 2 at 9      follower 2 has flushed the records below offset 9
    end 20            the leader writes and flushes records up to offset 20
    wait 6000         so many ms pass; a follower may lag for 10,000
    shrink            the leader looks for followers that lag, and proposes an ISR without them
    done, refused     the controller commits or refuses the proposal
    isr, hw, flushed  set the ISR, the high watermark or the leader's flushed offset
"""

from pathlib import Path

import pytest

from minikafka.broker.metadata.image import BrokerImage, PartitionImage
from minikafka.broker.metadata.records import BrokerState
from minikafka.broker.replica.in_sync import InSync, IsrProposal
from minikafka.protocol.errors import ErrorCode

from ...support.golden import Scene, scenes

START_MS = 1_000_000
MAX_LAG_MS = 10_000
EPOCH_START = 4
REFUSED = [ErrorCode.INELIGIBLE_REPLICA, ErrorCode.OPERATION_NOT_ATTEMPTED]
DECIDED = [
    ErrorCode.NONE,
    ErrorCode.FENCED_LEADER_EPOCH,
    ErrorCode.INVALID_REQUEST,
    ErrorCode.INVALID_UPDATE_VERSION,
    ErrorCode.NEW_LEADER_ELECTED,
    ErrorCode.UNKNOWN_TOPIC_ID,
    ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
]
UNKNOWN = [
    ErrorCode.REQUEST_TIMED_OUT,
    ErrorCode.NOT_CONTROLLER,
    ErrorCode.STALE_BROKER_EPOCH,
    ErrorCode.UNKNOWN_SERVER_ERROR,
]


def image(isr: tuple[int, ...] = (1, 2, 3), epoch: int = 7) -> PartitionImage:
    """Broker 1 leads in leader epoch 5; brokers 2 and 3 follow."""
    return PartitionImage(0, (1, 2, 3), isr, 1, 5, epoch)


class Leader:
    """A leader with a flushed log that ends at 10, and a high watermark of 4."""

    def __init__(self, isr: tuple[int, ...] = (1, 2, 3), min_isr: int = 2) -> None:
        self.brokers = {each: BrokerImage(each, 100 + each) for each in (1, 2, 3)}
        self.in_sync = InSync(image(isr), self.brokers, EPOCH_START, MAX_LAG_MS, START_MS)
        self.now_ms = START_MS
        self.end = self.flushed = 10
        self.min_isr = min_isr
        self.high_watermark = EPOCH_START

    def fetch(self, follower: int, offset: int, broker_epoch: int | None = None) -> ErrorCode:
        """Let a follower fetch from `offset`."""
        epoch = 100 + follower if broker_epoch is None else broker_epoch
        error = self.in_sync.fetched(follower, epoch, offset, self.end, self.now_ms)
        if not error:
            self.in_sync.propose_expansion(follower, self.high_watermark)
            self.advance()
        return error

    def advance(self) -> None:
        """Update the high watermark."""
        self.high_watermark = self.in_sync.next_high_watermark(
            self.high_watermark, self.flushed, self.end, self.min_isr, self.now_ms
        )

    def shrink(self) -> None:
        """Let the timer fire."""
        self.in_sync.propose_shrink(self.end, self.now_ms)
        self.advance()

    def answer(self) -> None:
        """Apply the proposal, which the controller has committed."""
        proposal = self.proposal
        assert not self.in_sync.answered(proposal, ErrorCode.NONE)
        self.in_sync.update(
            image(proposal.isr, proposal.partition_epoch + 1), self.end, self.now_ms
        )
        self.advance()

    def refuse(self, error: ErrorCode) -> bool:
        """Refuse the proposal."""
        is_asked_again = self.in_sync.answered(self.proposal, error)
        self.advance()
        return is_asked_again

    @property
    def proposal(self) -> IsrProposal:
        """Return the proposed ISR."""
        assert self.in_sync.proposal is not None
        return self.in_sync.proposal

    @property
    def state(self) -> tuple[int, tuple[int, ...], tuple[int, ...] | None]:
        """Return high watermark, ISR and proposed ISR."""
        proposal = self.in_sync.proposal
        return self.high_watermark, self.in_sync.isr, proposal and proposal.isr


def members(text: str) -> tuple[int, ...]:
    """Return the brokers in a text."""
    return tuple(int(each) for each in text.split(","))


def play(text: str) -> str:
    """Perform the step of each line, and return the lines with the actual states."""
    leader, lines = Leader(), list[str]()
    for line in text.splitlines():
        step = line.partition("->")[0].strip()
        carry_out(leader, step)
        isr, proposed = (",".join(map(str, each or ())) for each in leader.state[1:])
        lines.append(f"{step:<24}-> {leader.high_watermark:<2} {isr:<6} {proposed}".rstrip())
    return "\n".join(lines)


def carry_out(leader: Leader, step: str) -> None:
    """Perform one step."""
    match step.split():
        case ["isr", isr]:
            leader.__init__(members(isr), leader.min_isr)
        case ["fetch", follower, "at", offset]:
            leader.fetch(int(follower), int(offset))
        case ["fetch", follower, "at", offset, "as", epoch]:
            leader.fetch(int(follower), int(offset), int(epoch))
        case ["wait", duration_ms]:
            leader.now_ms += int(duration_ms)
        case ["end", offset]:
            leader.end = leader.flushed = int(offset)
        case ["flushed", offset]:
            leader.flushed = int(offset)
        case ["hw", offset]:
            leader.high_watermark = int(offset)
        case ["shrink"]:
            leader.shrink()
        case ["done"]:
            leader.answer()
        case ["controller", "sets", isr]:
            changed = image(members(isr), leader.in_sync.partition_epoch + 1)
            leader.in_sync.update(changed, leader.end, leader.now_ms)
            leader.advance()
        case ["refused"]:
            leader.refuse(ErrorCode.INELIGIBLE_REPLICA)
        case ["fence", broker]:
            leader.brokers[int(broker)] = BrokerImage(
                int(broker), 100 + int(broker), state=BrokerState.FENCED
            )
        case ["leaving", broker]:
            leader.brokers[int(broker)] = BrokerImage(
                int(broker), 100 + int(broker), state=BrokerState.LEAVING
            )
        case _:
            raise AssertionError(f"no such step: {step}")


@scenes(Path(__file__).with_name("in_sync.txt"))
def test_the_in_sync_replicas(scene: Scene) -> None:
    scene.check(play(scene.text))


@pytest.mark.parametrize("error", REFUSED)
def test_a_refused_proposal_is_withdrawn(error: ErrorCode) -> None:
    leader = Leader((1, 2))
    leader.fetch(3, 10)
    assert leader.in_sync.maximal_isr == {1, 2, 3}
    assert not leader.refuse(error)
    assert leader.in_sync.maximal_isr == {1, 2}
    leader.fetch(3, 10)
    assert leader.proposal.isr == (1, 2, 3)


@pytest.mark.parametrize("error", DECIDED)
def test_a_decided_proposal_stays_until_the_metadata_arrives(
    error: ErrorCode,
) -> None:
    leader = Leader((1, 2))
    leader.fetch(3, 10)
    assert not leader.refuse(error)
    assert leader.in_sync.maximal_isr == {1, 2, 3}
    leader.in_sync.update(image((1, 2), 7), leader.end, leader.now_ms)
    assert leader.in_sync.maximal_isr == {1, 2, 3}, "that is not news"
    leader.in_sync.update(image((1, 3), 8), leader.end, leader.now_ms)
    assert leader.in_sync.maximal_isr == {1, 3}


@pytest.mark.parametrize("error", UNKNOWN)
def test_a_proposal_with_an_unknown_result_is_sent_again(error: ErrorCode) -> None:
    leader = Leader((1, 2))
    leader.fetch(3, 10)
    before = leader.proposal
    assert leader.refuse(error)
    assert leader.proposal is before


def test_a_second_attempt_keeps_the_broker_epochs() -> None:
    leader = Leader((1, 2))
    leader.fetch(3, 10)
    leader.brokers[3] = BrokerImage(3, 200)
    assert leader.refuse(ErrorCode.REQUEST_TIMED_OUT)
    assert leader.proposal.members == ((1, 101), (2, 102), (3, 103))


def test_a_response_older_than_the_metadata_is_ignored() -> None:
    leader = Leader((1, 2))
    leader.fetch(3, 10)
    proposal = leader.proposal
    leader.in_sync.update(image((1, 2, 3), 8), leader.end, leader.now_ms)
    leader.in_sync.update(image((1, 3), 9), leader.end, leader.now_ms)
    assert not leader.in_sync.answered(proposal, ErrorCode.NONE)
    assert leader.in_sync.isr == (1, 3)


def test_a_response_to_an_earlier_proposal_is_ignored() -> None:
    leader = Leader((1, 2))
    leader.fetch(3, 10)
    first = leader.proposal
    leader.refuse(ErrorCode.INELIGIBLE_REPLICA)
    leader.fetch(3, 10)
    assert leader.proposal == first
    assert not leader.in_sync.answered(first, ErrorCode.INELIGIBLE_REPLICA)
    assert leader.in_sync.maximal_isr == {1, 2, 3}


def test_there_is_one_proposal_at_a_time() -> None:
    leader = Leader((1,), min_isr=1)
    leader.fetch(2, 10)
    leader.fetch(3, 10)
    assert leader.proposal.isr == (1, 2)
    leader.answer()
    leader.now_ms += MAX_LAG_MS + 1
    leader.fetch(3, 10)
    assert leader.proposal.isr == (1, 2, 3)
    leader.end = 20
    leader.shrink()
    assert leader.proposal.isr == (1, 2, 3)


def test_an_earlier_registration_is_refused_and_changes_nothing() -> None:
    leader = Leader()
    assert leader.fetch(3, 10, 102) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert leader.fetch(3, 10, -1) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert leader.fetch(4, 10) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    del leader.brokers[3]
    assert leader.fetch(3, 10) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert leader.in_sync.followers[3].log_end_offset == -1


def test_a_broker_that_registers_again_must_fetch_before_it_joins() -> None:
    leader = Leader(isr=(1, 2))
    leader.brokers[3] = BrokerImage(3, 103, state=BrokerState.FENCED)
    leader.fetch(3, 10)
    leader.brokers[3] = BrokerImage(3, 203)
    assert not leader.in_sync.propose_expansion(3, leader.high_watermark)
    leader.fetch(2, 10)
    leader.fetch(3, 10, 203)
    assert leader.proposal.members == ((1, 101), (2, 102), (3, 203))


def test_replicas_come_and_go_within_a_leader_epoch() -> None:
    leader = Leader()
    leader.fetch(2, 10)
    moved = PartitionImage(0, (1, 2, 4), (1, 2), 1, 5, 8)
    leader.in_sync.update(moved, leader.end, leader.now_ms)
    assert list(leader.in_sync.followers) == [2, 4]
    assert leader.in_sync.followers[2].log_end_offset == 10
    leader.advance()
    assert leader.high_watermark == 10


def test_the_minimum_isr_is_limited_to_the_number_of_replicas() -> None:
    assert Leader().in_sync.effective_min_isr(5) == 3


def test_a_follower_that_has_lost_records_is_removed_after_the_pending_proposal() -> None:
    """The controller may have accepted that one, so its new member must still count."""
    leader = Leader((1, 2))
    leader.fetch(3, 10)
    leader.in_sync.propose_removal(2)
    assert leader.proposal.isr == (1, 2, 3)
    leader.answer()
    leader.in_sync.propose_removal(2)
    assert leader.proposal.isr == (1, 3)


def test_a_follower_that_fetches_but_never_catches_up_leaves() -> None:
    leader = Leader()
    for offset in (4, 5, 6):
        leader.now_ms += MAX_LAG_MS
        leader.fetch(2, 10)
        leader.fetch(3, offset)
    leader.shrink()
    assert leader.proposal.isr == (1, 2)
