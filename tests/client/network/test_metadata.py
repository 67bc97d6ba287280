"""Tests of the client's metadata: what responses change, and when a refresh is due."""

import pytest

from minikafka.client.network.metadata import MAX_BACKOFF_MS, MAX_IDLE_MS, Metadata
from minikafka.protocol.api.metadata import (
    MetadataResponse,
    MetadataResponseBroker,
    MetadataResponsePartition,
    MetadataResponseTopic,
)
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.primitives import ProtocolError

ID_A, ID_B = bytes([1] * 16), bytes([2] * 16)


def new_metadata() -> Metadata:
    """Return empty metadata with a maximum age of 1,000 ms and a backoff of 10 ms."""
    return Metadata(max_age_ms=1000, backoff_ms=10, allow_auto_create=True)


def partition(index: int, leader: int, epoch: int = 0) -> MetadataResponsePartition:
    """Return a partition with one replica."""
    return MetadataResponsePartition(
        error_code=0,
        partition_index=index,
        leader_id=leader,
        leader_epoch=epoch,
        replica_nodes=[1, 2],
        isr_nodes=[1, 2],
    )


def response_of(
    *partitions: MetadataResponsePartition, topic_id: bytes = ID_A, error: ErrorCode | None = None
) -> MetadataResponse:
    """Return a response about topic t."""
    topic = MetadataResponseTopic(
        error_code=int(error or 0), name="t", topic_id=topic_id, partitions=list(partitions)
    )
    brokers = [MetadataResponseBroker(node_id=node, host=f"h{node}", port=9) for node in (1, 2)]
    return MetadataResponse(brokers=brokers, controller_id=1, cluster_id="c", topics=[topic])


def test_a_response_sets_the_leaders():
    metadata = new_metadata()
    metadata.update(response_of(partition(1, 2), partition(0, 1)), 0)
    assert [metadata.leader("t", index) for index in range(3)] == [1, 2, None]
    assert metadata.topics["t"].available == (0, 1)
    assert (metadata.cluster_id, metadata.controller_id) == ("c", 1)


def test_a_leader_that_is_not_a_live_broker_is_none():
    metadata = new_metadata()
    metadata.update(response_of(partition(0, 7), partition(1, -1)), 0)
    assert metadata.leader("t", 0) is None
    assert metadata.leader("t", 1) is None


def test_a_lower_leader_epoch_is_ignored():
    metadata = new_metadata()
    metadata.update(response_of(partition(0, 2, epoch=5)), 0)
    metadata.update(response_of(partition(0, 1, epoch=4)), 0)
    assert metadata.leader("t", 0) == 2
    metadata.update(response_of(partition(0, 1, epoch=6)), 0)
    assert metadata.leader("t", 0) == 1


def test_a_recreated_topic_replaces_the_old_one():
    metadata = new_metadata()
    metadata.update(response_of(partition(0, 2, epoch=5)), 0)
    metadata.update(response_of(partition(0, 1, epoch=0), topic_id=ID_B), 0)
    assert metadata.leader("t", 0) == 1


def test_a_deleted_topic_is_removed():
    metadata = new_metadata()
    metadata.update(response_of(partition(0, 2)), 0)
    metadata.update(response_of(error=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), 0)
    assert "t" not in metadata.topics
    assert metadata.errors["t"] is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_a_topic_with_a_temporary_error_keeps_its_leaders():
    metadata = new_metadata()
    metadata.update(response_of(partition(0, 2)), 0)
    metadata.update(response_of(error=ErrorCode.LEADER_NOT_AVAILABLE), 0)
    assert metadata.leader("t", 0) == 2


def test_a_refresh_is_due_at_once_then_when_old_or_requested():
    metadata = new_metadata()
    assert metadata.refresh_at_ms(50) == 50
    metadata.request(50)
    metadata.update(response_of(partition(0, 1)), 60)
    assert metadata.refresh_at_ms(61) == 1060
    metadata.request_refresh()
    assert metadata.refresh_at_ms(61) == 60
    metadata.request(70)
    assert metadata.refresh_at_ms(71) == 1060
    metadata.track(["another"])
    assert metadata.refresh_at_ms(71) == 71


def test_incomplete_metadata_is_refreshed_with_a_growing_backoff():
    metadata = new_metadata()
    waits: list[int] = []
    for _ in range(12):
        metadata.request(0)
        metadata.update(response_of(partition(0, 9)), 0)
        waits.append(metadata.refresh_at_ms(0))
    assert waits[:4] == [20, 40, 80, 160]
    assert waits[-1] == MAX_BACKOFF_MS
    metadata.request(0)
    metadata.update(response_of(partition(0, 1)), 0)
    assert metadata.refresh_at_ms(0) == 1000


def test_a_failed_refresh_is_still_due():
    metadata = new_metadata()
    metadata.request(0)
    metadata.failed()
    assert metadata.refresh_at_ms(0) == 20


def test_requests_name_only_tracked_topics():
    metadata = new_metadata()
    assert metadata.request(0).topics == []
    metadata.track(["b", "a"])
    assert [topic.name for topic in metadata.request(0).topics or []] == ["a", "b"]


def names_in_request(metadata: Metadata, now_ms: int) -> list[str | None]:
    """Return the topics that a refresh at this time requests."""
    return [topic.name for topic in metadata.request(now_ms).topics or []]


def test_a_topic_that_is_not_used_any_more_is_forgotten():
    """The request would create it again after its deletion."""
    metadata = new_metadata()
    metadata.track(["subscribed"])
    metadata.use(["t", "busy", "subscribed"], 0)
    assert names_in_request(metadata, 0) == ["busy", "subscribed", "t"]
    metadata.update(response_of(partition(0, 1)), 0)
    metadata.use(["busy"], 1)
    assert names_in_request(metadata, MAX_IDLE_MS) == ["busy", "subscribed"]
    assert metadata.topics == {}
    metadata.use(["t"], MAX_IDLE_MS)
    assert metadata.refresh_at_ms(MAX_IDLE_MS) == MAX_IDLE_MS
    assert names_in_request(metadata, MAX_IDLE_MS) == ["busy", "subscribed", "t"]


def test_a_response_without_some_partitions_is_refused():
    with pytest.raises(ProtocolError):
        new_metadata().update(response_of(partition(0, 1), partition(2, 1)), 0)


def test_track_all_keeps_the_topics_of_the_last_response():
    metadata = new_metadata()
    metadata.track(["wanted"])
    metadata.track_all()
    assert metadata.refresh_at_ms(0) == 0
    assert metadata.request(0).topics is None
    metadata.update(response_of(partition(0, 1)), 0)
    assert list(metadata.topics) == ["t"]
    metadata.request(5)
    metadata.update(MetadataResponse(brokers=[], controller_id=1, cluster_id="c", topics=[]), 5)
    assert metadata.topics == {}
    assert metadata.errors == {"wanted": ErrorCode.UNKNOWN_TOPIC_OR_PARTITION}


def test_deleted_topics_do_not_count_towards_the_limit(monkeypatch):
    """A group with a pattern may read a new topic for each job."""
    monkeypatch.setattr("minikafka.client.network.metadata.MAX_TRACKED_TOPICS", 2)
    metadata = new_metadata()
    metadata.track_all()
    for number in range(5):
        metadata.track([f"job-{number}"])
        metadata.request(number)
        response = response_of(partition(0, 1))
        response.topics[0].name = f"job-{number}"
        metadata.update(response, number)
    assert list(metadata.topics) == ["job-4"]


def test_a_response_about_some_topics_keeps_the_others():
    metadata = new_metadata()
    metadata.track(["t"])
    metadata.request(0)
    metadata.update(response_of(partition(0, 1)), 0)
    metadata.request(1)
    metadata.track_all()
    metadata.update(MetadataResponse(brokers=[], controller_id=1, cluster_id="c", topics=[]), 2)
    assert list(metadata.topics) == ["t"]


def test_an_untracked_topic_without_a_leader_causes_no_refresh():
    metadata = new_metadata()
    metadata.track_all()
    metadata.request(0)
    metadata.update(response_of(partition(0, -1)), 0)
    assert metadata.refresh_at_ms(0) == 1000


def test_no_request_that_may_create_topics_names_one_that_is_never_created():
    metadata = new_metadata()
    metadata.never_create("letters")
    metadata.track(["t", "letters"])
    requests = [metadata.request(0), metadata.request(0)]
    metadata.update(response_of(partition(0, 1)), 0)
    requests.append(metadata.request(0))
    assert [
        ([topic.name for topic in each.topics], each.allow_auto_topic_creation) for each in requests
    ] == [(["t"], True), (["letters"], False), (["letters", "t"], False)]


def creatable(metadata: Metadata, now_ms: int) -> list[str | None]:
    """Return the topics that a refresh at this time may create."""
    request = metadata.request(now_ms)
    return [topic.name for topic in request.topics if request.allow_auto_topic_creation]


def response_without(name: str, error: ErrorCode) -> MetadataResponse:
    response = response_of()
    response.topics[0].name, response.topics[0].error_code = name, error
    return response


def test_a_topic_that_a_consumer_has_left_is_kept_for_a_while_but_not_created():
    metadata = new_metadata()
    metadata.track(["t"])
    metadata.update(response_of(partition(0, 1)), 0)
    metadata.track([])
    assert creatable(metadata, 0) == []
    assert names_in_request(metadata, MAX_IDLE_MS - 1) == ["t"]
    assert names_in_request(metadata, MAX_IDLE_MS) == []


def test_a_deleted_topic_is_neither_created_nor_awaited_until_its_next_use():
    metadata = new_metadata()
    metadata.use(["t"], 0)
    assert creatable(metadata, 0) == ["t"]
    metadata.update(response_of(partition(0, 1)), 0)
    assert creatable(metadata, 0) == []
    metadata.update(response_without("t", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION), 0)
    assert metadata.refresh_at_ms(0) == 1000
    metadata.use(["t"], 0)
    assert creatable(metadata, 0) == ["t"]


def test_a_groups_leader_keeps_the_topics_of_other_members_without_creating_them():
    metadata = new_metadata()
    metadata.track(["own"])
    metadata.watch(["own", "other"])
    assert creatable(metadata, 0) == ["own"]
    assert names_in_request(metadata, 0) == ["other"]
    metadata.request(MAX_IDLE_MS)
    assert names_in_request(metadata, 3 * MAX_IDLE_MS) == ["other"]


def test_turns_for_a_topic_that_stays_missing_back_off():
    metadata = new_metadata()
    metadata.use(["t"], 0)
    metadata.update(response_of(partition(0, 1)), 0)
    metadata.use(["missing"], 0)
    for _ in range(20):
        unknown = response_without("missing", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        metadata.update(unknown if creatable(metadata, 0) else response_of(partition(0, 1)), 0)
    assert metadata.refresh_at_ms(0) == MAX_BACKOFF_MS


@pytest.fixture
def knows_t():
    """The metadata of a producer that knows `t`, and begins to use another topic."""
    metadata = new_metadata()
    metadata.use(["t"], 0)
    metadata.request(0)
    metadata.update(response_of(partition(0, 1)), 0)
    metadata.use(["new"], 0)
    return metadata


def test_a_new_topic_is_requested_alone_until_the_others_are_too_old(knows_t):
    for now_ms in 0, 500, 999:
        assert creatable(knows_t, now_ms) == ["new"]
        knows_t.update(response_without("new", ErrorCode.LEADER_NOT_AVAILABLE), now_ms)
    assert ["t"] in [names_in_request(knows_t, 1000) for _ in range(2)]


@pytest.mark.parametrize("reason", ["request_refresh", "failed", "distrust_epochs"])
def test_a_new_topic_does_not_delay_a_refresh_of_the_others(knows_t, reason):
    getattr(knows_t, reason)()
    assert [names_in_request(knows_t, 0) for _ in range(3)] == [["new"], ["t"], ["new"]]
