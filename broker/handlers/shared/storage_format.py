"""Commands whose records earlier releases cannot read; see `controller/features.py`."""

from ...controller.command import Command, CommandResult
from ...controller.features import refuse_format, with_needed_format
from ...controller.image import Image
from ..context import Context


async def submit_in_format(
    storage_format: int, command: Command, context: Context, *, validate_only: bool = False
) -> CommandResult:
    """Execute a command whose records need a storage format, or refuse it if a node lacks that."""
    controller, own_id = context.controller, context.config.node_id

    def decide(image: Image) -> CommandResult:
        result = with_needed_format(command(image), image, own_id, controller.voters)
        return result.without_records() if validate_only else result

    refused = refuse_format(storage_format, controller.image, own_id, controller.voters)
    if refused and not controller.is_active:  # An earlier controller would not name the cause.
        return refused
    return await controller.submit(decide)
