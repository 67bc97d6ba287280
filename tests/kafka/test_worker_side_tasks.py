"""The failures of a worker's side tasks on Apache Kafka."""

import pytest

from ..worker import test_worker_side_tasks as ours
from .secure_listeners import STRANGER

pytestmark = pytest.mark.long
test_failures = ours.test_the_worker_goes_on_and_the_job_arrives_once


@pytest.fixture(scope="module")
def cluster(kafka_with_groups) -> ours.Cluster:
    admin = {"bootstrap_servers": kafka_with_groups.bootstrap_servers}
    options = kafka_with_groups.secure.options(sasl_plain_username=STRANGER)
    return ours.Cluster(admin, STRANGER, options)
