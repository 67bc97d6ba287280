"""DescribeClientQuotas: an empty list, since quotas are not supported.

Invalid filters are refused as in Kafka, so that faulty requests are noticed.
"""

from collections.abc import Sequence

from ...protocol.api.describe_client_quotas import (
    DescribeClientQuotasRequest,
    DescribeClientQuotasRequestComponent,
    DescribeClientQuotasResponse,
    QuotaMatchType,
)
from ...protocol.errors import ErrorCode
from ..config.options import shown
from ..requests.context import Context
from ..requests.exchange import Exchange

_ENTITY_TYPES = frozenset({"user", "client-id", "ip"})


def handle(
    exchange: Exchange, request: DescribeClientQuotasRequest, context: Context
) -> DescribeClientQuotasResponse:
    """Return an empty list of quotas, or an error if the filter is invalid."""
    del exchange, context
    refused = _refuse(request.components)
    if refused is None:
        return DescribeClientQuotasResponse(error_code=ErrorCode.NONE, entries=[])
    error_code, message = refused
    return DescribeClientQuotasResponse(error_code=error_code, error_message=message, entries=None)


def _refuse(
    components: Sequence[DescribeClientQuotasRequestComponent],
) -> tuple[ErrorCode, str] | None:
    types = {component.entity_type for component in components}
    message = next(filter(None, map(_refuse_match, components)), None)
    if "" in types:
        message = "a component of the filter has no entity type"
    elif types - _ENTITY_TYPES:
        unknown = shown(min(types - _ENTITY_TYPES))
        return ErrorCode.UNSUPPORTED_VERSION, f"unknown entity type {unknown}"
    elif len(types) < len(components):
        message = "the filter contains an entity type more than once"
    elif "ip" in types and len(types) > 1:
        message = "the entity type 'ip' cannot be combined with other types"
    return None if message is None else (ErrorCode.INVALID_REQUEST, message)


def _refuse_match(component: DescribeClientQuotasRequestComponent) -> str | None:
    if component.match_type not in frozenset(QuotaMatchType):
        return f"unknown match type {component.match_type}"
    if (component.match is not None) != (component.match_type == QuotaMatchType.EXACT):
        return "a component must have a name if its match type is EXACT, and no name otherwise"
    return None
