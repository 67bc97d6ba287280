"""The feature that both APIs of consumer groups need."""

from ....protocol.errors import ErrorCode, Refusal
from ...controller.features import finalized_version
from ...coordinator.registry import GROUP_VERSION
from ...requests.context import Context


def refuse_unless_enabled(context: Context) -> Refusal | None:
    """Return UNSUPPORTED_VERSION while a broker could not take over a consumer group."""
    if finalized_version(context.controller.image, GROUP_VERSION):
        return None
    message = "not all brokers support consumer groups: upgrade them, or use group.protocol=classic"
    return Refusal(ErrorCode.UNSUPPORTED_VERSION, message)
