"""The steps that give a vote to a disk, and the storage format that they need."""

import pytest

from minikafka.broker.controller.features import STORAGE_FORMAT, upgrade_format
from minikafka.broker.controller.voters import add_voters, admit_voter, recover_quorum
from minikafka.broker.metadata.image import LATEST_FORMAT, BrokerImage, Image
from minikafka.broker.metadata.records import FormatUpgraded
from minikafka.broker.raft.messages import ReplicaKey, UnknownRecord
from minikafka.broker.raft.records import VoterRemoved
from minikafka.broker.raft.voters import voter_pinned

NEW = ReplicaKey(3, "new")
PINNED = {1: "a", 2: "b", 3: "c"}


@pytest.mark.parametrize(
    ("voters", "storage_format", "may_replace", "records"),
    [
        (PINNED, 2, True, [VoterRemoved(voter_id=3)]),
        ({1: "a", 2: "b"}, 1, False, [voter_pinned(NEW)]),
        ({1: "a", 2: "b", 3: "new"}, 2, True, []),
        (PINNED, 1, True, []),
        (PINNED, 2, False, []),
        ({1: "a", 3: "c"}, 2, True, []),
    ],
    ids=["remove", "pin", "done", "old nodes", "old disk in use", "old disk is needed"],
)
def test_a_voter_changes_one_step_at_a_time(voters, storage_format, may_replace, records):
    image = Image(format=storage_format, voters=voters)
    assert admit_voter(image, (1, 2, 3), NEW, may_replace=may_replace).records == records


def test_an_observer_gets_no_vote():
    assert admit_voter(Image(format=2), (1, 2), NEW, may_replace=True).records == []


@pytest.mark.parametrize(
    ("supported", "voter_ids", "is_upgraded"),
    [
        ({1: 2, 2: 2, 3: 2}, (1, 2, 3), True),
        ({1: 3, 2: 3, 3: 3}, (1, 2, 3), True),
        ({1: 2, 2: 2, 3: None}, (1, 2, 3), False),
        ({1: 2, 2: 2}, (1, 2, 3), False),
        ({1: 2, 2: 2, 3: 2, 4: None}, (1, 2, 3), False),
        ({1: 2, 2: 2}, (1,), False),
    ],
    ids=["all", "later release", "old voter", "unknown voter", "old observer", "single voter"],
)
def test_the_format_is_upgraded_when_all_nodes_support_it(supported, voter_ids, is_upgraded):
    brokers = {
        each: BrokerImage(each, each, features={STORAGE_FORMAT: version} if version else {})
        for each, version in supported.items()
    }
    records = upgrade_format(Image(brokers=brokers), voter_ids).records
    assert records == ([FormatUpgraded(format=2)] if is_upgraded else [])


def test_the_format_is_never_taken_back():
    brokers = {each: BrokerImage(each, each) for each in (1, 2, 3)}
    assert upgrade_format(Image(format=2, brokers=brokers), (1, 2, 3)).records == []


def test_a_later_format_is_refused():
    with pytest.raises(UnknownRecord, match=str(LATEST_FORMAT + 1)):
        Image().apply(FormatUpgraded(format=LATEST_FORMAT + 1))


def test_a_recovered_quorum_has_one_disk_and_reuses_no_producer_id():
    image = Image(voters=dict(PINNED), next_producer_id=2000)
    for record in recover_quorum(image, NEW):
        image.apply(record)
    assert (image.format, image.voters) == (2, {3: "new"})
    assert image.next_producer_id > 100_000


@pytest.mark.parametrize(
    ("voter_ids", "added", "formats"),
    [
        ((2,), {2, 3}, {2: 5, 3: 5}),
        ((1, 2, 4), {2, 3}, {2: 5, 3: 5}),
        ((1,), {1}, {}),
        ((1,), {1, 2}, {2: 5, 3: 5}),
        ((1,), {2, 4}, {2: 5, 3: 5}),
    ],
    ids=["observer", "other voters", "none", "two voters", "unknown broker"],
)
def test_wrong_voters_are_not_added(voter_ids, added, formats):
    brokers = {n: BrokerImage(n, n, features={STORAGE_FORMAT: v}) for n, v in formats.items()}
    result = add_voters(Image(voter_ids=voter_ids, brokers=brokers), ReplicaKey(1, "a"), added)
    assert (bool(result.error_code), result.records) == (True, [])
