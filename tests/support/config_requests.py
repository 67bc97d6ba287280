"""Requests that describe and alter configs."""

from typing import Any

from minikafka.protocol.api.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResult,
)
from minikafka.protocol.api.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigOperation,
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsRequest,
)

from ..broker.in_process import ServedNode


async def described(
    node: ServedNode,
    kind: int,
    name: str,
    *keys: str,
    version: int = 4,
    **options: Any,
) -> DescribeConfigsResult:
    """Return the result for one resource."""
    resource = DescribeConfigsResource(
        resource_type=kind, resource_name=name, configuration_keys=list(keys) or None
    )
    request = DescribeConfigsRequest(resources=[resource], **options)
    (answer,) = (await node.call(request, version)).results
    assert (answer.resource_type, answer.resource_name) == (kind, name)
    return answer


def resource_of(
    kind: int, name: str, option: str, value: str | None, operation: int = AlterConfigOperation.SET
) -> AlterConfigsResource:
    """Build one change of one resource."""
    change = AlterableConfig(name=option, config_operation=operation, value=value)
    return AlterConfigsResource(resource_type=kind, resource_name=name, configs=[change])


async def altered(
    node: ServedNode,
    *resources: AlterConfigsResource,
    validate_only: bool = False,
    version: int = 1,
) -> list[AlterConfigsResourceResponse]:
    """Return the result for each resource."""
    request = IncrementalAlterConfigsRequest(resources=list(resources), validate_only=validate_only)
    return (await node.call(request, version)).responses
