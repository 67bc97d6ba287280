"""The tests of `minikafka group` with consumer groups and share groups, on Apache Kafka."""

import pytest

from minikafka import ConfigResource
from minikafka.broker.config.group import GroupConfig
from minikafka.broker.config.options import option_rules, option_texts

from ..cli.admin.test_group_types import TestGroupTypes as TestGroupTypes
from ..cli.admin.test_group_types import admin as admin
from ..cli.admin.test_group_types import group as group
from ..cli.admin.test_group_types import name as name
from ..support.commands import minikafka as minikafka
from .apache_kafka import ApacheKafka

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def servers(kafka_with_groups: ApacheKafka) -> str:
    return kafka_with_groups.bootstrap_servers


def test_the_options_of_a_group_have_kafkas_names_and_defaults(admin):
    resource = ConfigResource.group("any")
    entries = admin.describe_configs([resource])[resource].items()
    found = {name: each.value for name, each in entries if not name.startswith("streams.")}
    ours = option_texts(GroupConfig(share_heartbeat_interval_ms=100))  # as in conftest.py
    differences = {name for name in ours.keys() | found.keys() if ours.get(name) != found.get(name)}
    assert differences == {
        name for name, rule in option_rules(GroupConfig).items() if rule.no_effect
    }
