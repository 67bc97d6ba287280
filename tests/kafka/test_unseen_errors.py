"""`flush` and `close` raise the errors with which Apache Kafka refuses records."""

import pytest

from ..client.produce.test_unseen_errors import (  # noqa: F401
    producer,
    test_an_aborted_transaction_does_not_count,
    test_an_error_of_a_delivery_that_was_seen_is_not_raised,
    test_an_error_of_a_future_that_was_seen_is_not_raised,
    test_another_exception_is_not_replaced,
    test_flush_raises_each_error_once,
    test_the_end_of_async_with_raises_the_first_error,
    test_the_end_of_with_raises_the_first_error,
    topic,
)


@pytest.fixture
def options(apache_kafka):
    return {"bootstrap_servers": apache_kafka.bootstrap_servers}
