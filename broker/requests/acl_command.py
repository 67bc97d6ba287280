"""The `minikafka acl add` command that allows one operation, for the log line of a denial. PURE.

Clients choose the names in it, and an operator pastes it into a shell. So the command must be one
line, do nothing else, and allow no more than was denied.
"""

import shlex

from ...protocol.acls import EVERY_USER, WILDCARD, AclOperation, ResourceType

MAX_NAME_CHARACTERS = 256
_WITH_OPTION = (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID)


def allow_command(
    principal: str, operation: AclOperation, resource_type: ResourceType, name: str
) -> str | None:
    """Return the command that allows a principal an operation on a resource.

    Returns None if a name is empty, too long or not printable, or would be taken for a wildcard.
    """
    if principal == EVERY_USER or not _is_safe(principal) or not _is_safe(name):
        return None
    if resource_type == ResourceType.CLUSTER:
        resource = ["--cluster"]
    elif resource_type in _WITH_OPTION:
        resource = [f"--{resource_type}", name]
    else:
        return None
    user = principal.removeprefix("User:")
    is_user = user not in ("", principal) and not user.startswith("User:")
    who = ["--user", user] if is_user else ["--principal", principal]
    return shlex.join(["minikafka", "acl", "add", *who, "--operation", operation, *resource])


def _is_safe(name: str) -> bool:
    return 0 < len(name) <= MAX_NAME_CHARACTERS and name.isprintable() and name != WILDCARD
