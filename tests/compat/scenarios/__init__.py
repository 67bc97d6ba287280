"""Scenarios for consumer groups (KIP-848) and share groups, written once for all clients.

    consumer_groups, share_groups    the scenarios
    scene                            what a scenario gets: a cluster, a group, a topic, a client
    members                          one adapter for each client

tests/kafka/test_group_scenarios.py runs them on one node, on three, and on Apache Kafka.
"""

import pytest

pytest.register_assert_rewrite(f"{__name__}.consumer_groups", f"{__name__}.share_groups")
