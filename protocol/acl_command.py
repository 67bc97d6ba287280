"""The options of the `minikafka acl add` that would allow what a broker has denied. PURE.

Clients choose the names in it, and an operator pastes it into a shell. So the command must be one
line, do nothing else, and allow no more than it seems to.
"""

from collections.abc import Iterable, Sequence

from .acls import EVERY_USER, WILDCARD, AclOperation, ResourceType

ACL_ADD = "minikafka acl add"
MAX_NAME_CHARACTERS = 256
_POWERSHELL_QUOTES = frozenset("\u2018\u2019\u201a\u201b")
"""In PowerShell, these can end an argument although it is in single quotes."""
_WITH_OPTION = (ResourceType.TOPIC, ResourceType.GROUP, ResourceType.TRANSACTIONAL_ID)

type Grant = Sequence[str]
"""The arguments of one `minikafka acl add`, without those for the user."""


def grant(*flags: str, **options: str | Iterable[str] | None) -> Grant:
    """Return the arguments for these flags and options; an option with None is left out.

    `grant("producer", topic=["a", "b"])` stands for `--producer --topic a --topic b`.
    """
    arguments = [f"--{each}" for each in flags]
    for name, values in options.items():
        for value in [values] if isinstance(values, str) else values or ():
            arguments += f"--{name.replace('_', '-')}", value
    return arguments


def grant_options(principal: str, arguments: Grant) -> list[str] | None:
    """Return the options of the command that gives a principal a grant.

    Returns None if a name is empty, too long or not printable, or would not be taken literally.
    """
    if principal == EVERY_USER or not all(map(_is_safe, (principal, *arguments))):
        return None
    user = principal.removeprefix("User:")
    is_user = user not in ("", principal) and not user.startswith("User:")
    who = ["--user", user] if is_user else ["--principal", principal]
    return [*who, *arguments]


def allow_options(
    principal: str, operation: AclOperation, resource_type: ResourceType, name: str
) -> list[str] | None:
    """Return the options that allow one operation on a resource; None as for `grant_options`."""
    if resource_type == ResourceType.CLUSTER:
        resource = ["--cluster"]
    elif resource_type in _WITH_OPTION:
        resource = [f"--{resource_type}", name]
    else:
        return None
    return grant_options(principal, ["--operation", operation, *resource])


def _is_safe(name: str) -> bool:
    # A command prints its error with single spaces, which would make two spaces another name.
    is_shown_unchanged = name.isprintable() and "  " not in name
    is_literal = name != WILDCARD and _POWERSHELL_QUOTES.isdisjoint(name)
    return 0 < len(name) <= MAX_NAME_CHARACTERS and is_shown_unchanged and is_literal
