"""Decides whether a principal may perform an operation, like Kafka's StandardAuthorizer. PURE.

The first of these rules that applies decides (KIP-801):

    the principal is in `super.users`               allowed
    no ACL applies to the resource, for anyone      `allow.everyone.if.no.acl.found`
    an ACL denies the operation, or ALL             denied
    an ACL allows it, ALL, or one that implies it   allowed
    otherwise                                       denied

An ACL counts if it names the principal or `User:*`, and the client's address, a range with that
address, or `*`. Allowing READ, WRITE, DELETE or ALTER implies DESCRIBE, and ALTER_CONFIGS implies
DESCRIBE_CONFIGS. Denying implies nothing.
"""

from collections.abc import Iterable
from functools import lru_cache
from ipaddress import IPv6Address, ip_address, ip_network

from ...protocol.acls import (
    EVERY_USER,
    RESOURCE_OPERATIONS,
    WILDCARD,
    AclOperation,
    AclPermission,
    PatternType,
    ResourceType,
)
from ..config.broker import BrokerConfig
from ..metadata.acl_table import AclTable

MAX_CACHED_HOSTS = 16_384
"""Maximum number of pairs of an ACL's host and a client's address whose match is remembered."""

_BITS = {each: 1 << AclOperation.code_of(each) for each in AclOperation}
_EVERYTHING = sum(_BITS.values())
_DENIES = _BITS | {AclOperation.ALL: _EVERYTHING}
_IMPLIED = {
    AclOperation.READ: AclOperation.DESCRIBE,
    AclOperation.WRITE: AclOperation.DESCRIBE,
    AclOperation.DELETE: AclOperation.DESCRIBE,
    AclOperation.ALTER: AclOperation.DESCRIBE,
    AclOperation.ALTER_CONFIGS: AclOperation.DESCRIBE_CONFIGS,
}
_ALLOWS = _DENIES | {each: _BITS[each] | _BITS[implied] for each, implied in _IMPLIED.items()}
_SUPPORTED = {kind: sum(map(_BITS.__getitem__, each)) for kind, each in RESOURCE_OPERATIONS.items()}


class Authorizer:
    """Decides with the ACLs that are in the table at the time of each call.

    A `principal` is a text such as `User:alice`, and a `host` is the client's IP address.
    """

    def __init__(
        self, acls: AclTable, super_users: Iterable[str] = (), *, allows_without_acls: bool = False
    ) -> None:
        self._acls = acls
        self._super_users = frozenset(super_users)
        self._without_acls = _EVERYTHING if allows_without_acls else 0

    @property
    def version(self) -> int:
        """A number that changes with the ACLs. Until then, callers may keep a decision."""
        return self._acls.version

    def allows(
        self,
        principal: str,
        host: str,
        operation: AclOperation,
        resource_type: ResourceType,
        name: str,
    ) -> bool:
        """Return whether the principal may perform an operation on the resource with this name."""
        return bool(self._allowed(principal, host, resource_type, name) & _BITS[operation])

    def allows_any(
        self, principal: str, host: str, operation: AclOperation, resource_type: ResourceType
    ) -> bool:
        """Return whether there can be a resource of this type that `allows` accepts (KIP-679).

        This may read all ACLs.
        """
        # Only wildcards apply to the empty name, and no literal ACL to a prefix with a NUL.
        names = (
            acl.resource_name + ("\0" if acl.pattern_type == PatternType.PREFIXED else "")
            for acl in self._acls
            if acl.resource_type == resource_type and acl.principal in (principal, EVERY_USER)
        )
        return self.allows(principal, host, operation, resource_type, "") or any(
            self.allows(principal, host, operation, resource_type, each) for each in names
        )

    def authorized_operations(
        self, principal: str, host: str, resource_type: ResourceType, name: str
    ) -> int:
        """Return the operations that are allowed on a resource, as a bit field (KIP-430)."""
        return self._allowed(principal, host, resource_type, name) & _SUPPORTED[resource_type]

    def _allowed(self, principal: str, host: str, resource_type: ResourceType, name: str) -> int:
        if principal in self._super_users:
            return _EVERYTHING
        patterns = self._acls.of_resource(resource_type, name)
        if not patterns:
            return self._without_acls
        allowed = denied = 0
        for by_principal in patterns:
            for acl in (*by_principal.get(principal, ()), *by_principal.get(EVERY_USER, ())):
                if acl.host not in (WILDCARD, host) and not _is_in_range(host, acl.host):
                    continue
                if acl.permission == AclPermission.ALLOW:
                    allowed |= _ALLOWS[acl.operation]
                else:
                    denied |= _DENIES[acl.operation]
        return allowed & ~denied


def configured_authorizer(config: BrokerConfig, acls: AclTable) -> Authorizer | None:
    """Return the authorizer that a node's options ask for; None if ACLs are off."""
    if not config.authorizer_class_name:
        return None
    is_open = config.allow_everyone_if_no_acl_found
    return Authorizer(acls, super_users_of(config), allows_without_acls=is_open)


def super_users_of(config: BrokerConfig) -> Iterable[str]:
    """Return the principals in the option `super.users`."""
    return filter(None, map(str.strip, config.super_users.split(";")))


@lru_cache(MAX_CACHED_HOSTS)
def _is_in_range(host: str, acl_host: str) -> bool:
    """Compare addresses, not texts: an IPv6 address can be written in many ways."""
    try:
        address, network = ip_address(host), ip_network(acl_host, strict=False)
    except ValueError:
        return False
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return address in network or (mapped is not None and mapped in network)
