"""The AdminClient creates, describes and deletes ACLs. tests/kafka repeats this with Kafka."""

from pathlib import Path

import pytest

from minikafka import Acl, AclFilter, AdminClient, ErrorCode

from .administering import administering, code_of

READ = Acl("User:a", "read", "topic", "orders")
EVERYONE = Acl("User:*", "describe", "topic", "*")
DENIED = Acl("User:b", "write", "topic", "ord", "prefixed", "deny", "10.0.0.0/8")
GROUP = Acl("User:a", "read", "group", "orders")
INVALID = [
    READ._replace(resource_name=""),
    READ._replace(principal="alice"),
    READ._replace(pattern_type="match"),
    READ._replace(resource_type="cluster"),
    READ._replace(host="10.0.0.0/33"),
]


async def test_acls_are_created_selected_and_deleted_and_outlast_a_restart(tmp_path: Path) -> None:
    async with administering(tmp_path) as admin:
        await admin.create_acls([READ, EVERYONE, DENIED, READ])
        await admin.create_acls([GROUP, READ])
        assert await admin.delete_acls([AclFilter(*GROUP), AclFilter(resource_type="group")]) == [
            GROUP
        ]
        assert await admin.delete_acls([AclFilter(*GROUP)]) == []
    async with administering(tmp_path) as admin:
        assert await admin.describe_acls() == [EVERYONE, READ, DENIED]
        assert await admin.describe_acls(AclFilter(principal="User:b")) == [DENIED]
        applying = AclFilter(resource_type="topic", resource_name="ordinary", pattern_type="match")
        assert await admin.describe_acls(applying) == [EVERYONE, DENIED]


async def test_invalid_acls_are_refused_and_the_valid_ones_created(tmp_path: Path) -> None:
    async with administering(tmp_path) as admin:
        for each in INVALID:
            assert await code_of(admin.create_acls([each, READ])) is ErrorCode.INVALID_REQUEST
        assert await admin.describe_acls() == [READ]
        with pytest.raises(ValueError, match="look"):
            await admin.create_acls([READ._replace(operation="look")])
        with pytest.raises(TypeError):
            await admin.delete_acls(AclFilter())


async def test_a_cluster_without_an_authorizer_has_no_acls(admin: AdminClient) -> None:
    calls = admin.create_acls([READ]), admin.describe_acls(), admin.delete_acls([AclFilter()])
    assert [await code_of(each) for each in calls] == [ErrorCode.SECURITY_DISABLED] * 3
