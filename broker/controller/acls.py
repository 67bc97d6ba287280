"""Commands that create and delete ACLs, with Kafka's checks. PURE.

Pass their results through `features.with_needed_format`.
"""

from collections.abc import Iterable
from ipaddress import ip_network

from ...protocol.acls import CLUSTER_NAME, Acl, AclFilter, PatternType, ResourceType
from ...protocol.errors import ErrorCode
from ..config.options import shown
from ..metadata.image import Image
from ..metadata.records import AclCreated, AclDeleted
from .command import CommandResult

MAX_ACLS_PER_REQUEST = 10_000
"""Maximum number of ACLs that one request creates or deletes, as in Kafka."""


def check_acl(acl: Acl) -> None:
    """Raise ValueError if this ACL must not be created."""
    if acl.pattern_type == PatternType.MATCH:
        raise ValueError("the pattern type of an ACL must be LITERAL or PREFIXED")
    if not acl.resource_name:
        raise ValueError("the resource name is empty")
    if acl.resource_type == ResourceType.CLUSTER and acl.resource_name != CLUSTER_NAME:
        name = shown(acl.resource_name)
        raise ValueError(f"the name of the cluster resource is {CLUSTER_NAME!r}, not {name}")
    if ":" not in acl.principal:
        raise ValueError(f"principal {shown(acl.principal)} has no type: write User:NAME")
    if not acl.host:
        raise ValueError("the host is empty: use * for all hosts")
    if "/" in acl.host:
        try:
            ip_network(acl.host, strict=False)
        except ValueError:
            raise ValueError(f"host {shown(acl.host)} is not a valid CIDR range") from None


def create_acls(image: Image, acls: Iterable[Acl]) -> CommandResult:
    """Create those of the ACLs that do not exist yet. `check_acl` has accepted them."""
    new = [each for each in dict.fromkeys(acls) if each not in image.acls]
    if len(new) > MAX_ACLS_PER_REQUEST:
        message = f"a request can create at most {MAX_ACLS_PER_REQUEST} ACLs, not {len(new)}"
        return CommandResult([], ErrorCode.POLICY_VIOLATION, message)
    return CommandResult([AclCreated(**each._asdict()) for each in new])


def delete_acls(image: Image, filters: Iterable[AclFilter]) -> CommandResult:
    """Delete the ACLs that the filters select; `value` of the result has a list for each filter."""
    selected: list[list[Acl]] = []
    count = 0
    for wanted in filters:
        selected.append(image.acls.select(wanted))
        # An ACL counts for each filter that selects it, which also limits the response.
        count += len(selected[-1])
        if count > MAX_ACLS_PER_REQUEST:
            message = f"a request can delete at most {MAX_ACLS_PER_REQUEST} ACLs: narrow the filter"
            return CommandResult([], ErrorCode.INVALID_REQUEST, message)
    deleted = dict.fromkeys(acl for acls in selected for acl in acls)
    return CommandResult([AclDeleted(**each._asdict()) for each in deleted], value=selected)
