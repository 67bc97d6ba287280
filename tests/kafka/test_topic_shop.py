"""The example of docs/worker.md, with Apache Kafka in place of our broker."""

from pathlib import Path

import pytest

from minikafka.testing.pytest_plugin import EXTERNAL

from ..tutorials.demos.test_topic_shop import run_its_tests
from .apache_kafka import ApacheKafka


@pytest.mark.long
def test_the_shop_survives_an_outage(tmp_path: Path, empty_kafka: ApacheKafka):
    output = run_its_tests(tmp_path, "-k", "outage", **{EXTERNAL: empty_kafka.bootstrap_servers})
    assert "= 1 passed, 3 deselected in" in output, output
