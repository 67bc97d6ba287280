"""IncrementalAlterConfigs: set, delete, append to or subtract from some options of a resource."""

from ...protocol.api.incremental_alter_configs import (
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from ..controller.alterations import Alteration, OptionChange
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.alterations import alter_all


async def handle(
    exchange: Exchange, request: IncrementalAlterConfigsRequest, context: Context
) -> IncrementalAlterConfigsResponse:
    """Change some options of each resource; return one result per resource, in the same order."""
    del exchange
    alterations = [_alteration(resource) for resource in request.resources]
    decisions = await alter_all(alterations, request.validate_only, context)
    return IncrementalAlterConfigsResponse(
        responses=[
            AlterConfigsResourceResponse(
                error_code=decision.error_code,
                error_message=decision.explanation,
                resource_type=resource.resource_type,
                resource_name=resource.resource_name,
            )
            for resource, decision in zip(request.resources, decisions, strict=True)
        ]
    )


def _alteration(resource: AlterConfigsResource) -> Alteration:
    changes = [
        OptionChange(config.name, config.config_operation, config.value)
        for config in resource.configs
    ]
    return Alteration(resource.resource_type, resource.resource_name, changes)
