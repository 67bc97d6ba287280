"""The permissions that an API requires: the last column of the table in `routes.py`. PURE.

    needs(READ, GROUP, "group_id")   the field names one resource: the whole request is refused
    needs(READ, TOPIC, "topics")     the field is an array: only the denied elements are refused
    needs(ALTER, CLUSTER)            there is only one cluster, so no field names it
    in_handler(DESCRIBE, TOPIC)      the request need not name the resources, as in a request for
                                     all topics: the handler asks the session's `Access`

`gate.py` checks what a row `needs` before the handler runs, in the order of the row.
"""

from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from ...protocol.acls import CLUSTER_NAME, RESOURCE_OPERATIONS, AclOperation, ResourceType
from ...protocol.errors import ErrorCode
from ...protocol.lazy_dataclass import dataclass

READ, WRITE = AclOperation.READ, AclOperation.WRITE
CREATE, DELETE, ALTER = AclOperation.CREATE, AclOperation.DELETE, AclOperation.ALTER
DESCRIBE, CLUSTER_ACTION = AclOperation.DESCRIBE, AclOperation.CLUSTER_ACTION
DESCRIBE_CONFIGS, ALTER_CONFIGS = AclOperation.DESCRIBE_CONFIGS, AclOperation.ALTER_CONFIGS
TOPIC, GROUP, CLUSTER = ResourceType.TOPIC, ResourceType.GROUP, ResourceType.CLUSTER
TRANSACTIONAL_ID = ResourceType.TRANSACTIONAL_ID
CONFIG_RESOURCE = None
"""In place of a resource type: each element has its own, a topic, a group or the cluster."""


@dataclass(frozen=True, slots=True)
class Condition:
    """Limits a permission to some requests of an API."""

    text: str
    holds: Callable[[Any], bool]


FROM_BROKER = Condition("from version 4", lambda request: bool(request.transactions))
FOR_GROUPS = Condition("for a group", lambda request: request.key_type == 0)
FOR_TRANSACTIONS = Condition("for a transaction", lambda request: request.key_type == 1)
FOR_OTHER_KEYS = Condition("for other keys", lambda request: request.key_type not in (0, 1))


class Permission(NamedTuple):
    """An operation that the client must be allowed on the resources of a request."""

    operation: AclOperation
    resource_type: ResourceType | None
    fields: tuple[str, ...] = ()
    """The fields of the request that name the resources. A field does not count if it is null, or
    if the request's version lacks it."""
    when: Condition | None = None
    unless: AclOperation | None = None
    """An operation on the cluster that is enough instead."""
    is_in_handler: bool = False
    note: str = ""
    """For the documentation: when the handler asks."""


type Permissions = tuple[Permission, ...]
ANYONE: Permissions = ()
"""For an API that requires no permission."""


def needs(
    operation: AclOperation,
    resource_type: ResourceType | None,
    *fields: str,
    when: Condition | None = None,
    unless: AclOperation | None = None,
) -> Permissions:
    """Return a permission that is checked before the handler runs; `+` combines several."""
    return (Permission(operation, resource_type, fields, when, unless),)


def in_handler(operation: AclOperation, resource_type: ResourceType, note: str = "") -> Permissions:
    """Return a permission for which the handler asks the session's `Access`."""
    return (Permission(operation, resource_type, is_in_handler=True, note=note),)


class Access:
    """What the client of a session may do. This class allows everything; see `limited_access.py`.

    A decision is made with the ACLs at the time of the call.
    """

    @property
    def version(self) -> int:
        """A number that changes when decisions may change."""
        return 0

    def allows(
        self, operation: AclOperation, resource_type: ResourceType, name: str = CLUSTER_NAME
    ) -> bool:
        """Return whether the operation is allowed. Nothing is logged."""
        del operation, resource_type, name
        return True

    def refuse(
        self, operation: AclOperation, resource_type: ResourceType, name: str = CLUSTER_NAME
    ) -> ErrorCode:
        """Return NONE if the operation is allowed; else log the denial, and return its error."""
        del operation, resource_type, name
        return ErrorCode.NONE

    def refuse_idempotence(self) -> ErrorCode:
        """As `refuse`, for a producer id: it is enough to be allowed to write a topic (KIP-679)."""
        return ErrorCode.NONE

    async def visible[T](
        self, resource_type: ResourceType, items: Iterable[T], name_of: Callable[[T], str] = str
    ) -> list[T]:
        """Return the items that the client may describe. Other tasks may run in between."""
        del resource_type, name_of
        return list(items)

    def operations(self, resource_type: ResourceType, name: str = CLUSTER_NAME) -> int:
        """Return the operations that are allowed on a resource, as a bit field (KIP-430)."""
        del name
        return _ALL_OPERATIONS[resource_type]

    def cluster_operations(self) -> int:
        """Return `operations` of the cluster; none for a client that may not describe it."""
        return self.operations(CLUSTER) if self.allows(DESCRIBE, CLUSTER) else 0


FULL_ACCESS = Access()
_ALL_OPERATIONS = {
    resource_type: sum(1 << AclOperation.code_of(each) for each in operations)
    for resource_type, operations in RESOURCE_OPERATIONS.items()
}
