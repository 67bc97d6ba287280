"""Without an authorizer, quotas and users, the responses are Kafka's."""

import pytest

from minikafka.protocol.api.create_acls import CreateAclsRequest, CreateAclsRequestCreation
from minikafka.protocol.api.delete_acls import DeleteAclsRequest, DeleteAclsRequestFilter
from minikafka.protocol.api.describe_acls import DescribeAclsRequest
from minikafka.protocol.api.describe_client_quotas import (
    DescribeClientQuotasRequest,
    DescribeClientQuotasRequestComponent,
    QuotaMatchType,
)
from minikafka.protocol.api.describe_user_scram_credentials import (
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsRequestUser,
)
from minikafka.protocol.errors import ErrorCode

from ...in_process import ServedNode

ANY = 1
EXACT, DEFAULT, EVERY = QuotaMatchType.EXACT, QuotaMatchType.DEFAULT, QuotaMatchType.ANY


async def test_acls_are_disabled_without_an_authorizer(node: ServedNode) -> None:
    everything = DeleteAclsRequestFilter(
        resource_type_filter=ANY,
        resource_name_filter=None,
        pattern_type_filter=ANY,
        principal_filter=None,
        host_filter=None,
        operation=ANY,
        permission_type=ANY,
    )
    read_orders = CreateAclsRequestCreation(
        resource_type=2,
        resource_name="orders",
        principal="User:alice",
        host="*",
        operation=3,
        permission_type=3,
    )
    described = await node.call(
        DescribeAclsRequest(
            resource_type_filter=ANY,
            resource_name_filter=None,
            pattern_type_filter=ANY,
            principal_filter=None,
            host_filter=None,
            operation=ANY,
            permission_type=ANY,
        )
    )
    assert (described.error_code, described.resources) == (ErrorCode.SECURITY_DISABLED, [])
    assert "no authorizer" in described.error_message
    created = await node.call(CreateAclsRequest(creations=[read_orders, read_orders]))
    assert [each.error_code for each in created.results] == [ErrorCode.SECURITY_DISABLED] * 2
    deleted = await node.call(DeleteAclsRequest(filters=[everything]))
    assert [each.error_code for each in deleted.filter_results] == [ErrorCode.SECURITY_DISABLED]
    assert deleted.filter_results[0].matching_acls == []


@pytest.mark.parametrize(
    ("components", "error_code"),
    [
        ([], ErrorCode.NONE),
        ([("user", EXACT, "alice"), ("client-id", EVERY, None)], ErrorCode.NONE),
        ([("ip", DEFAULT, None)], ErrorCode.NONE),
        ([("user", EXACT, None)], ErrorCode.INVALID_REQUEST),
        ([("user", DEFAULT, "alice")], ErrorCode.INVALID_REQUEST),
        ([("user", 3, None)], ErrorCode.INVALID_REQUEST),
        ([("user", EVERY, None), ("user", EVERY, None)], ErrorCode.INVALID_REQUEST),
        ([("user", EVERY, None), ("ip", EVERY, None)], ErrorCode.INVALID_REQUEST),
        ([("", EVERY, None)], ErrorCode.INVALID_REQUEST),
        ([("group", EVERY, None)], ErrorCode.UNSUPPORTED_VERSION),
    ],
)
async def test_quotas_are_empty(
    node: ServedNode, components: list[tuple[str, int, str | None]], error_code: ErrorCode
) -> None:
    wanted = [
        DescribeClientQuotasRequestComponent(entity_type=type_, match_type=match_type, match=match)
        for type_, match_type, match in components
    ]
    answer = await node.call(DescribeClientQuotasRequest(components=wanted, strict=False))
    assert answer.error_code == error_code
    assert answer.entries == (None if error_code else [])


@pytest.mark.parametrize(
    ("users", "errors"),
    [
        (None, []),
        ([], []),
        (["alice", "bob"], [ErrorCode.RESOURCE_NOT_FOUND, ErrorCode.RESOURCE_NOT_FOUND]),
        (["alice", "alice"], [ErrorCode.DUPLICATE_RESOURCE]),
    ],
)
async def test_scram_credentials_are_empty(
    node: ServedNode, users: list[str] | None, errors: list[ErrorCode]
) -> None:
    named = users and [DescribeUserScramCredentialsRequestUser(name=name) for name in users]
    answer = await node.call(DescribeUserScramCredentialsRequest(users=named))
    assert answer.error_code == ErrorCode.NONE
    assert [each.error_code for each in answer.results] == errors
