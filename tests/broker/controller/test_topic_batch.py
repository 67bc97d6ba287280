"""Topics that share a commit get the results that they would get one by one."""

from functools import partial
from random import Random

from hypothesis import given
from hypothesis import strategies as st

from minikafka.broker.config.broker import BrokerConfig
from minikafka.broker.controller.brokers import register_broker
from minikafka.broker.controller.replica_limits import ReplicaLimits
from minikafka.broker.controller.topic_batch import decide_batch
from minikafka.broker.controller.topics import NewTopic, create_topic, delete_topic
from minikafka.broker.coordinator.registry import OFFSETS_TOPIC
from minikafka.broker.metadata.image import Image
from minikafka.broker.metadata.records import BrokerState
from minikafka.protocol.control import RegisterBroker

from .story import result_of

CONFIG = BrokerConfig(ignores_case=True)
NAMES = ["a.b", "a_b", "A.b", "c", "d", "e", "no/name", OFFSETS_TOPIC]


def cluster(limit: int | None = None) -> tuple[Image, ReplicaLimits]:
    image, limits = Image(), ReplicaLimits()
    limits.by_broker[1] = limit
    registration = RegisterBroker(1, "", "", 0, True)
    apply(image, result_of(register_broker(image, CONFIG, registration, 1, BrokerState.UNFENCED)))
    return image, limits


def apply(image, result):
    for record in result.records:
        image.apply(record)
    return result


def decided(*arguments):
    return result_of(decide_batch(*arguments))


def creations(topics):
    def create(topic, image):
        return create_topic(image, CONFIG, topic, Random(topic.name))

    return [(topic.name, partial(create, topic)) for topic in topics]


@given(
    st.lists(st.builds(NewTopic, st.sampled_from(NAMES), st.integers(0, 4)), max_size=8),
    st.none() | st.integers(1, 10),
)
def test_batches_give_the_results_of_single_commands(topics, limit):
    changes, (image, limits), (expected, _) = creations(topics), cluster(limit), cluster()
    singly = [apply(expected, limits.check(expected, each(expected))) for _, each in changes]
    results = []
    while len(results) < len(changes):
        batch = decided(image, changes[len(results) :], limits)
        results += apply(image, limits.check(image, batch)).value
    assert results == singly
    assert image.topics == expected.topics


def test_small_topics_share_a_batch_and_a_large_one_has_its_own():
    image, limits = cluster()

    def batch_size(*partitions):
        topics = [NewTopic(f"topic-{n}", count) for n, count in enumerate(partitions)]
        return len(decided(image, creations(topics), limits).value)

    assert batch_size(*[1] * 100) == 100
    assert batch_size(1, 1, 1000, 1) == 2
    assert batch_size(1000, 1) == 1


def test_the_image_counts_partitions_and_forgets_the_names_of_deleted_topics():
    image, limits = cluster()
    apply(image, decided(image, creations([NewTopic("a.b", 2), NewTopic("c", 3)]), limits))
    assert image.partition_count == 5
    apply(image, delete_topic(image, image.topics["a.b"].topic_id))
    assert (image.partition_count, image.similar_names) == (3, {"c": ["c"]})
