"""The pytest plugin, with Apache Kafka in place of our broker."""

from pathlib import Path

import pytest

from minikafka.testing.pytest_plugin import EXTERNAL

from ..support.user_tests import run_pytest
from ..testing.test_pytest_plugin import RECORDS
from .apache_kafka import ApacheKafka


@pytest.mark.long
def test_the_same_tests_run_against_apache_kafka(tmp_path: Path, empty_kafka: ApacheKafka):
    external = {EXTERNAL: empty_kafka.bootstrap_servers}
    output = run_pytest(tmp_path, RECORDS, "-rs", **external)
    assert "3 passed, 1 skipped" in output
    assert "`kill` needs" in output
