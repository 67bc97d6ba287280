"""The requests that create, describe and delete ACLs. `protocol.acls` has their types."""

from collections.abc import Iterable, Sequence
from typing import Any

from ...protocol.acls import (
    Acl,
    AclFilter,
    acl_in,
    entry_fields,
    filter_fields,
    resource_fields,
)
from ...protocol.api.create_acls import (
    CreateAclsRequest,
    CreateAclsRequestCreation,
    CreateAclsResponse,
)
from ...protocol.api.delete_acls import (
    DeleteAclsRequest,
    DeleteAclsRequestFilter,
    DeleteAclsResponse,
)
from ...protocol.api.describe_acls import DescribeAclsRequest, DescribeAclsResponse
from ...transport.connection import Connection
from ..errors import UnsupportedByCluster
from ..network import requests
from ..network.network import Network
from ..network.outcome import Outcome, raise_first


async def create_acls(network: Network, acls: Sequence[Acl], timeout_ms: int) -> None:
    """Create ACLs; raises the first error, and ValueError for a value that Kafka does not have."""
    creations = [
        CreateAclsRequestCreation(
            **resource_fields(each, "resource_pattern_type"), **entry_fields(each)
        )
        for each in _checked(acls, Acl)
    ]

    async def send(connection: Connection, left_ms: int) -> list[Outcome]:
        request = CreateAclsRequest(creations=creations)
        return _outcomes((await connection.request(request, CreateAclsResponse, left_ms)).results)

    if creations:
        raise_first(await requests.change(network, send, timeout_ms))


async def describe_acls(network: Network, wanted: AclFilter, timeout_ms: int) -> list[Acl]:
    """Return the ACLs that a filter selects, sorted."""
    request = DescribeAclsRequest(**filter_fields(wanted))
    response = await requests.query(network, request, DescribeAclsResponse, timeout_ms)
    raise_first(_outcomes([response]))
    return sorted(_acl(resource, each) for resource in response.resources for each in resource.acls)


async def delete_acls(network: Network, filters: Sequence[AclFilter], timeout_ms: int) -> list[Acl]:
    """Delete the ACLs that the filters select, and return them sorted; raises the first error."""
    wanted = [
        DeleteAclsRequestFilter(**filter_fields(each)) for each in _checked(filters, AclFilter)
    ]
    deleted: set[Acl] = set()

    async def send(connection: Connection, left_ms: int) -> list[Outcome]:
        request = DeleteAclsRequest(filters=wanted)
        results = (await connection.request(request, DeleteAclsResponse, left_ms)).filter_results
        matching = [each for result in results for each in result.matching_acls]
        deleted.update(_acl(each, each) for each in matching if not each.error_code)
        return _outcomes([*results, *matching])

    if wanted:
        raise_first(await requests.change(network, send, timeout_ms))
    return sorted(deleted)


def _checked(items: Sequence[Any], kind: type) -> Sequence[Any]:
    """Return the items; raises TypeError, also for a single one, which is a sequence too."""
    if isinstance(items, kind) or not all(isinstance(each, kind) for each in items):
        raise TypeError(f"expected a list of {kind.__name__}, not {items!r}")
    return items


def _acl(resource: Any, entry: Any) -> Acl:
    try:
        return acl_in(resource, resource.pattern_type, entry)
    except ValueError as error:
        message = f"the cluster has an ACL that this client cannot read: {error}"
        raise UnsupportedByCluster(message) from None


def _outcomes(results: Iterable[Any]) -> list[Outcome]:
    """Return each distinct result once: all ACLs of a request often fail for the same reason."""
    distinct = dict.fromkeys((each.error_code, each.error_message) for each in results)
    return [Outcome("ACL", *each) for each in distinct]
