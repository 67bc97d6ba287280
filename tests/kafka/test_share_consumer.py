"""Our share consumer passes its main tests with Apache Kafka too."""

import pytest

from ..client.test_share_consumer import (  # noqa: F401
    queue,
    test_markers_are_skipped_and_compressed_batches_of_all_partitions_are_read,
    test_members_share_a_partition_and_get_only_what_they_ask_for,
    test_records_are_acknowledged_one_by_one_in_any_order,
    test_records_that_were_fetched_and_not_handed_out_are_released,
)
from .apache_kafka import ApacheKafka


@pytest.fixture(scope="module")
def servers(apache_kafka: ApacheKafka) -> str:
    apache_kafka.set_feature("share.version", 2)
    return apache_kafka.bootstrap_servers
