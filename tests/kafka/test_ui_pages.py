"""The pages of records, groups and queues in Chromium, with Apache Kafka."""

import pytest

from minikafka.testing.kafka import Kafka

from ..ui import test_other_clusters
from ..ui.browser import PROGRAM
from ..ui.desk import desk as desk
from ..ui.desk import with_ui

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.long,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

globals().update(
    {name: each for name, each in vars(test_other_clusters).items() if name.startswith("test_")}
)


@pytest.fixture(scope="module")
def shared(kafka_with_groups):
    class Apache(Kafka):
        bootstrap_servers = kafka_with_groups.bootstrap_servers

    yield from with_ui(Apache())
