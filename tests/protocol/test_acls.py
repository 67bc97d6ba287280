"""The numbers of ACLs in requests, and what filters select."""

import pytest
from confluent_kafka import admin

from minikafka.protocol.acls import (
    Acl,
    AclFilter,
    AclOperation,
    AclPermission,
    PatternType,
    ResourceType,
)

LITERAL = Acl("User:a", "read", "topic", "orders")
WILDCARD = Acl("User:*", "all", "topic", "*")
PREFIXED = Acl("User:a", "write", "topic", "ord", "prefixed", "deny", "10.0.0.1")
GROUP = Acl("User:b", "read", "group", "orders")
ACLS = [LITERAL, WILDCARD, PREFIXED, GROUP]


@pytest.mark.parametrize(
    ("ours", "theirs"),
    [
        (AclOperation, admin.AclOperation),
        (AclPermission, admin.AclPermissionType),
        (PatternType, admin.ResourcePatternType),
    ],
)
def test_numbers_are_those_of_librdkafka(ours, theirs) -> None:
    for member in theirs:
        if member.name not in ("UNKNOWN", "ANY"):
            assert ours.from_code(member.value) is ours[member.name]
            assert ours.code_of(ours[member.name].value) == member.value
    assert ours.from_filter_code(ours.code_of(None)) is None
    for code in (-1, 0, 1, len(ours) + 2):
        with pytest.raises(ValueError, match=str(code)):
            ours.from_code(code)


def test_resource_types_have_the_numbers_of_kafka() -> None:
    names = ("topic", "group", "cluster", "transactional-id", "delegation-token", "user")
    assert [ResourceType.code_of(each) for each in names] == [2, 3, 4, 5, 6, 7]


@pytest.mark.parametrize(
    ("wanted", "selected"),
    [
        (AclFilter(), ACLS),
        (AclFilter(*PREFIXED), [PREFIXED]),
        (AclFilter(principal="User:a"), [LITERAL, PREFIXED]),
        (AclFilter(operation="read", host="*"), [LITERAL, GROUP]),
        (AclFilter(resource_name="orders"), [LITERAL, GROUP]),
        (AclFilter(resource_name="ord", pattern_type="literal"), []),
        (AclFilter(None, None, "topic", "orders", "match"), [LITERAL, WILDCARD, PREFIXED]),
        (AclFilter(pattern_type="match", permission="deny"), [PREFIXED]),
    ],
)
def test_a_filter_selects_by_each_of_its_values(wanted: AclFilter, selected: list[Acl]) -> None:
    assert [each for each in ACLS if wanted.matches(each)] == selected
