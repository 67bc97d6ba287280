"""The shop of tutorials/demos, with Apache Kafka in place of our broker."""

from pathlib import Path

import pytest

from ..chaos.test_shop import check_the_shop
from .apache_kafka import ApacheKafka


@pytest.mark.long
def test_exactly_the_committed_orders_are_charged(tmp_path: Path, empty_kafka: ApacheKafka):
    empty_kafka.set_feature("share.version", 2)
    servers = empty_kafka.bootstrap_servers
    check_the_shop(tmp_path, servers, empty_kafka.stop, empty_kafka.start)
