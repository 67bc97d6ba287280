"""UnregisterBroker: remove a broker that will not return; the active controller answers.

Other brokers take over the leadership of its partitions, but it stays in their replica lists. A
broker that is still running registers again. A standalone node cannot be removed.
"""

from ...protocol.api.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse
from ..controller.brokers import unregister_broker
from ..requests.context import Context
from ..requests.exchange import Exchange


async def handle(
    exchange: Exchange, request: UnregisterBrokerRequest, context: Context
) -> UnregisterBrokerResponse:
    """Remove the broker from the cluster; return an error code and message."""
    del exchange
    decision = await context.controller.submit(
        lambda image: unregister_broker(image, context.config, request.broker_id)
    )
    return UnregisterBrokerResponse(
        error_code=decision.error_code, error_message=decision.explanation
    )
