"""What a client that is not a node may do, and the log of what it was denied.

    ACLs   the listener authenticates   CLUSTER_ACTION                     other operations
    off    no                           allowed                            allowed
    off    yes                          a super user, or an ACL allows it  allowed
    on     no                           the authorizer decides             the authorizer decides
    on     yes                          a super user, or an ACL allows it  the authorizer decides

CLUSTER_ACTION is stricter than in Kafka, because a client that acts as a follower can make the
cluster lose records (CVE-2018-1288).
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Hashable, Iterable

from ...hosting.shell_command import shell_command
from ...protocol.acl_command import ACL_ADD, allow_options
from ...protocol.acls import CLUSTER_NAME, AclOperation, ResourceType
from ...protocol.errors import ErrorCode
from ..config.options import shown
from ..runtime.refusal_log import INTERVAL_S, RefusalLog
from .authorizer import Authorizer
from .exchange import Session
from .permissions import CLUSTER, CLUSTER_ACTION, DESCRIBE, TOPIC, WRITE, Access

MAX_REMEMBERED = 1024
"""Maximum number of decisions that a session keeps."""
MAX_REMEMBERED_NAME = 255
DECISIONS_PER_TURN = 200
MAX_LOGGED_DENIALS = 50
"""Maximum number of different denials that are logged in one interval of the `RefusalLog`."""
ERRORS = {
    ResourceType.TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ResourceType.GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ResourceType.CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    ResourceType.TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
}
_CLUSTER_ACTION_BIT = 1 << AclOperation.code_of(CLUSTER_ACTION)

log = logging.getLogger("minikafka.authorizer")


class Denials:
    """Counts and logs the denials of a node; `now` is a monotonic clock in seconds."""

    def __init__(
        self, counts: Counter[tuple[str, str]], now: Callable[[], float], *, has_acls: bool
    ) -> None:
        self._counts = counts
        self._now = now
        self._has_acls = has_acls
        self._lines = RefusalLog(now)
        self._recent: set[Hashable] = set()
        self._recent_since_s = now()

    def add(
        self,
        principal: str,
        host: str,
        operation: AclOperation,
        resource_type: ResourceType,
        name: str,
    ) -> None:
        """Count a denial, and log how to allow the request."""
        self._counts[operation, resource_type] += 1
        kind = hash((principal, operation, resource_type, name))  # Names may be long.
        if not self._has_room(kind):
            self._lines.warn(log, None, "too many different requests are denied to log them all")
            return
        if self._has_acls:
            options = allow_options(principal, operation, resource_type, name)
            command = options and shell_command(ACL_ADD, options=options)
            advice = f"to allow it: {command}" if command else "see `minikafka acl add --help`"
        else:
            advice = "only nodes and the principals in super.users may do this"
        message = "denied %s on %s %s to %s at %s; %s"
        values = operation, resource_type, shown(name), shown(principal), host, advice
        self._lines.warn(log, kind, message, *values)

    def _has_room(self, kind: Hashable) -> bool:
        """Limit the lines of a client that names another resource in each request."""
        if self._now() - self._recent_since_s >= INTERVAL_S:
            self._recent, self._recent_since_s = set(), self._now()
        if len(self._recent) < MAX_LOGGED_DENIALS:
            self._recent.add(kind)
        return kind in self._recent


class LimitedAccess(Access):
    """The decisions for one session.

    `authorizer` is None if ACLs are off. `for_cluster_action` decides about CLUSTER_ACTION.
    """

    def __init__(
        self,
        session: Session,
        authorizer: Authorizer | None,
        for_cluster_action: Authorizer,
        denials: Denials,
    ) -> None:
        self._client = session.principal, session.peer_host
        self._authorizer = authorizer
        self._for_cluster_action = for_cluster_action
        self._denials = denials
        self._decisions: dict[tuple[AclOperation, ResourceType, str | None], bool] = {}
        self._decided_at = self.version

    @property
    def version(self) -> int:
        """A number that changes with the ACLs."""
        return self._for_cluster_action.version

    def allows(
        self, operation: AclOperation, resource_type: ResourceType, name: str | None = CLUSTER_NAME
    ) -> bool:
        """Return whether the operation is allowed; with the name None, on any resource."""
        decisions, key = self._decisions, (operation, resource_type, name)
        if self._decided_at != self.version or len(decisions) == MAX_REMEMBERED:
            decisions.clear()
            self._decided_at = self.version
        is_allowed = decisions.get(key)
        if is_allowed is None:
            is_allowed = self._decide(*key)
            if len(name or "") <= MAX_REMEMBERED_NAME:
                decisions[key] = is_allowed
        return is_allowed

    def _decide(
        self, operation: AclOperation, resource_type: ResourceType, name: str | None
    ) -> bool:
        authorizer = self._for_cluster_action if operation == CLUSTER_ACTION else self._authorizer
        if authorizer is None:
            return True
        if not self._client[0]:  # Unknown, so not even the ACLs for all users may apply.
            return False
        if name is None:
            return authorizer.allows_any(*self._client, operation, resource_type)
        return authorizer.allows(*self._client, operation, resource_type, name)

    def refuse(
        self, operation: AclOperation, resource_type: ResourceType, name: str = CLUSTER_NAME
    ) -> ErrorCode:
        """Return NONE if the operation is allowed; else log the denial, and return its error."""
        if self.allows(operation, resource_type, name):
            return ErrorCode.NONE
        self._denials.add(*self._client, operation, resource_type, name)
        return ERRORS[resource_type]

    def refuse_idempotence(self) -> ErrorCode:
        """As `refuse`, for a producer id: it is enough to be allowed to write a topic (KIP-679)."""
        if self.allows(WRITE, TOPIC, None):
            return ErrorCode.NONE
        return self.refuse(AclOperation.IDEMPOTENT_WRITE, CLUSTER)

    async def visible[T](
        self, resource_type: ResourceType, items: Iterable[T], name_of: Callable[[T], str] = str
    ) -> list[T]:
        """Return the items that the client may describe. Other tasks may run in between."""
        found: list[T] = []
        for count, item in enumerate(list(items), 1):
            if self._decide(DESCRIBE, resource_type, name_of(item)):
                found.append(item)
            if count % DECISIONS_PER_TURN == 0:
                await asyncio.sleep(0)
        return found

    def operations(self, resource_type: ResourceType, name: str = CLUSTER_NAME) -> int:
        """Return the operations that are allowed on a resource, as a bit field (KIP-430)."""
        if self._authorizer is None:
            bits = super().operations(resource_type)
        else:
            bits = self._authorizer.authorized_operations(*self._client, resource_type, name)
        return bits if self.allows(CLUSTER_ACTION, CLUSTER) else bits & ~_CLUSTER_ACTION_BIT
