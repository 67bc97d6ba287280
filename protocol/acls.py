"""Access control lists (ACLs) and filters for them, with their numbers in requests. PURE.

An ACL allows or denies a principal an operation on the resources whose name matches (KIP-11,
KIP-290). The members of the enums are strings, so "read" can stand for `AclOperation.READ`.
"""

from enum import StrEnum
from typing import Any, NamedTuple, Self

WILDCARD = "*"
"""As a host: every host. As a literal resource name: every resource of the type."""
EVERY_USER = "User:*"
CLUSTER_NAME = "kafka-cluster"
"""The name of the only resource of the type CLUSTER."""
_ANY = 1
"""The number that matches every value in a filter. 0 is UNKNOWN; the members begin at 2."""


class _Numbered(StrEnum):
    """An enum whose members are declared in the order of their numbers in requests."""

    @classmethod
    def from_code(cls, code: int) -> Self:
        """Return the member with this number; raises ValueError."""
        members = list(cls)
        if not _ANY < code <= _ANY + len(members):
            raise ValueError(f"{code} is not a valid {cls.__name__}")
        return members[code - _ANY - 1]

    @classmethod
    def from_filter_code(cls, code: int) -> Self | None:
        """Return the member with this number, or None for ANY; raises ValueError."""
        return None if code == _ANY else cls.from_code(code)

    @classmethod
    def code_of(cls, member: str | None) -> int:
        """Return the number of a member or its value, or ANY for None; raises ValueError."""
        return _ANY if member is None else _ANY + 1 + list(cls).index(cls(member))


class ResourceType(_Numbered):
    """The kinds of resources that have ACLs."""

    TOPIC = "topic"
    GROUP = "group"
    CLUSTER = "cluster"
    TRANSACTIONAL_ID = "transactional-id"
    DELEGATION_TOKEN = "delegation-token"
    USER = "user"


class PatternType(_Numbered):
    """How the name in an ACL is compared with the name of a resource."""

    MATCH = "match"
    """Only in filters: every ACL that applies to the resource with the filter's name."""
    LITERAL = "literal"
    PREFIXED = "prefixed"


class AclOperation(_Numbered):
    """What a principal does with a resource."""

    ALL = "all"
    READ = "read"
    WRITE = "write"
    CREATE = "create"
    DELETE = "delete"
    ALTER = "alter"
    DESCRIBE = "describe"
    CLUSTER_ACTION = "cluster-action"
    DESCRIBE_CONFIGS = "describe-configs"
    ALTER_CONFIGS = "alter-configs"
    IDEMPOTENT_WRITE = "idempotent-write"
    CREATE_TOKENS = "create-tokens"
    DESCRIBE_TOKENS = "describe-tokens"
    TWO_PHASE_COMMIT = "two-phase-commit"


class AclPermission(_Numbered):
    """Whether an ACL denies or allows."""

    DENY = "deny"
    ALLOW = "allow"


class Acl(NamedTuple):
    """One ACL, such as `Acl("User:alice", "read", "topic", "orders")`."""

    principal: str
    """`User:NAME`, or `User:*` for everyone."""
    operation: AclOperation
    resource_type: ResourceType
    resource_name: str
    pattern_type: PatternType = PatternType.LITERAL
    permission: AclPermission = AclPermission.ALLOW
    host: str = WILDCARD
    """The client's IP address, a CIDR range (KIP-1276), or `*`."""

    def applies_to(self, name: str) -> bool:
        """Return whether this ACL applies to the resource of its type that has this name."""
        if self.pattern_type == PatternType.PREFIXED:
            return name.startswith(self.resource_name)
        return self.resource_name in (name, WILDCARD)


class AclFilter(NamedTuple):
    """Selects the ACLs that have all of these values; None matches every value.

    `AclFilter(*acl)` selects exactly one ACL.
    """

    principal: str | None = None
    operation: AclOperation | None = None
    resource_type: ResourceType | None = None
    resource_name: str | None = None
    pattern_type: PatternType | None = None
    permission: AclPermission | None = None
    host: str | None = None

    def matches(self, acl: Acl) -> bool:
        """Return whether this filter selects an ACL."""
        if self.pattern_type == PatternType.MATCH:
            if self.resource_name is not None and not acl.applies_to(self.resource_name):
                return False
            acl = acl._replace(resource_name=self.resource_name, pattern_type=self.pattern_type)
        return all(wanted in (None, value) for wanted, value in zip(self, acl, strict=True))


def acl_in(resource: Any, pattern_type: int, entry: Any) -> Acl:
    """Return the ACL in the structures of a message; raises ValueError for unknown numbers."""
    return Acl(
        entry.principal,
        AclOperation.from_code(entry.operation),
        ResourceType.from_code(resource.resource_type),
        resource.resource_name,
        PatternType.from_code(pattern_type),
        AclPermission.from_code(entry.permission_type),
        entry.host,
    )


def resource_fields(acl: Acl, pattern_field: str = "pattern_type") -> dict[str, Any]:
    """Return the fields of a message that describe the resources; raises ValueError."""
    return {
        "resource_type": ResourceType.code_of(acl.resource_type),
        "resource_name": acl.resource_name,
        pattern_field: PatternType.code_of(acl.pattern_type),
    }


def entry_fields(acl: Acl) -> dict[str, Any]:
    """Return the other fields of a message; raises ValueError."""
    return {
        "principal": acl.principal,
        "host": acl.host,
        "operation": AclOperation.code_of(acl.operation),
        "permission_type": AclPermission.code_of(acl.permission),
    }


def filter_in(message: Any) -> AclFilter:
    """Return the filter in DescribeAcls or DeleteAcls; raises ValueError for UNKNOWN."""
    return AclFilter(
        message.principal_filter,
        AclOperation.from_filter_code(message.operation),
        ResourceType.from_filter_code(message.resource_type_filter),
        message.resource_name_filter,
        PatternType.from_filter_code(message.pattern_type_filter),
        AclPermission.from_filter_code(message.permission_type),
        message.host_filter,
    )


def filter_fields(wanted: AclFilter) -> dict[str, Any]:
    """Return the fields of a filter in DescribeAcls and DeleteAcls; raises ValueError."""
    return {
        "principal_filter": wanted.principal,
        "operation": AclOperation.code_of(wanted.operation),
        "resource_type_filter": ResourceType.code_of(wanted.resource_type),
        "resource_name_filter": wanted.resource_name,
        "pattern_type_filter": PatternType.code_of(wanted.pattern_type),
        "permission_type": AclPermission.code_of(wanted.permission),
        "host_filter": wanted.host,
    }


RESOURCE_OPERATIONS: dict[ResourceType, tuple[AclOperation, ...]] = {
    ResourceType(resource_type): tuple(map(AclOperation, operations.split()))
    for resource_type, operations in {
        "topic": "read write create delete alter describe describe-configs alter-configs",
        "group": "read delete describe describe-configs alter-configs",
        "cluster": (
            "create alter describe cluster-action describe-configs alter-configs idempotent-write"
        ),
        "transactional-id": "write describe two-phase-commit",
        "delegation-token": "describe",
        "user": "create-tokens describe-tokens",
    }.items()
}
"""The operations that exist for each type of resource."""
