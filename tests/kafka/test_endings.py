"""The hooks and receipts of queues with Apache Kafka."""

from collections.abc import Iterator

import pytest

from minikafka.testing import Queues
from minikafka.testing.external import ExternalKafka

from ..support.queues import name, queue  # noqa: F401
from ..tasks.formats.test_receipts import (  # noqa: F401
    test_a_search_tells_how_each_job_has_ended,
    test_the_topic_exists_only_with_the_option_and_follows_it,
)
from ..tasks.test_hooks import (  # noqa: F401
    test_a_failing_hook_is_retried_and_calls_no_hook,
    test_a_letter_of_the_broker_calls_the_hook_and_old_letters_do_not,
    test_a_worker_of_the_previous_deployment_makes_no_letter_miss_a_hook,
    test_a_worker_that_catches_up_calls_the_hooks_of_task_and_queue,
)

pytestmark = pytest.mark.long


@pytest.fixture
def queues(kafka_with_groups) -> Iterator[Queues]:
    kafka = ExternalKafka(kafka_with_groups.bootstrap_servers)
    with Queues(kafka) as redirected:
        yield redirected
    kafka.disconnect()
