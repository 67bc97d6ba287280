"""AlterConfigs: replace all options of a resource; those not in the request get defaults."""

from ...protocol.api.alter_configs import (
    AlterConfigsRequest,
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    AlterConfigsResponse,
)
from ...protocol.api.incremental_alter_configs import AlterConfigOperation
from ..controller.alterations import Alteration, OptionChange
from ..requests.context import Context
from ..requests.exchange import Exchange
from .shared.alterations import alter_all


async def handle(
    exchange: Exchange, request: AlterConfigsRequest, context: Context
) -> AlterConfigsResponse:
    """Replace the options of each resource; return one result per resource, in the same order."""
    del exchange
    alterations = [_alteration(resource) for resource in request.resources]
    decisions = await alter_all(alterations, request.validate_only, context)
    return AlterConfigsResponse(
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
    set_ = AlterConfigOperation.SET
    changes = [OptionChange(config.name, set_, config.value) for config in resource.configs]
    return Alteration(resource.resource_type, resource.resource_name, changes, replaces_all=True)
