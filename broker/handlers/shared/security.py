"""What the handlers for users and ACLs share."""

from ....protocol.errors import ErrorCode
from ...controller.command import Command, CommandResult
from ...controller.features import with_needed_format
from ...requests.context import Context

NO_AUTHORIZER = CommandResult(
    [],
    ErrorCode.SECURITY_DISABLED,
    "ACLs are off, because the broker has no authorizer: start every node with "
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
)


def invalid(error: ValueError) -> CommandResult:
    """Return the result for an invalid ACL or filter."""
    return CommandResult([], ErrorCode.INVALID_REQUEST, str(error))


async def submit(command: Command, context: Context) -> CommandResult:
    """Execute a command that changes users or ACLs, in the storage format that has them."""
    return await context.controller.submit(lambda image: with_needed_format(command(image), image))
