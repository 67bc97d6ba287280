"""What the handlers for users and ACLs share."""

from ....protocol.errors import ErrorCode
from ...controller.command import Command, CommandResult
from ...controller.features import FORMAT_WITH_SECURITY
from ..context import Context
from .storage_format import submit_in_format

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
    return await submit_in_format(FORMAT_WITH_SECURITY, command, context)
