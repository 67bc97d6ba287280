"""The ACLs of a cluster, indexed by the resources to which they apply. PURE.

    (resource type, pattern type, name) -> principal -> ACLs

Finding the ACLs of a resource takes one look-up for each length that a prefix has, however many
ACLs there are.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Set

from ...protocol.acls import WILDCARD, Acl, AclFilter, PatternType, ResourceType

type _Pattern = tuple[ResourceType, PatternType, str]


class AclTable:
    """A set of ACLs."""

    def __init__(self) -> None:
        self.version = 0
        """Rises with every change."""
        self._patterns: dict[_Pattern, dict[str, set[Acl]]] = {}
        self._prefix_lengths = Counter[int]()
        """The number of prefixed ACLs for each length of their name."""

    def __iter__(self) -> Iterator[Acl]:
        for by_principal in self._patterns.values():
            for acls in by_principal.values():
                yield from acls

    def __contains__(self, acl: Acl) -> bool:
        return acl in self._patterns.get(_pattern_of(acl), {}).get(acl.principal, ())

    def __eq__(self, other: object) -> bool:
        return isinstance(other, AclTable) and other._patterns == self._patterns

    def add(self, acl: Acl) -> None:
        """Add an ACL, unless it is there."""
        if acl not in self:
            by_principal = self._patterns.setdefault(_pattern_of(acl), {})
            by_principal.setdefault(acl.principal, set()).add(acl)
            self._count(acl, 1)

    def remove(self, acl: Acl) -> None:
        """Remove an ACL; raises KeyError if it is not there."""
        by_principal = self._patterns[_pattern_of(acl)]
        by_principal[acl.principal].remove(acl)
        if not by_principal[acl.principal]:
            del by_principal[acl.principal]
        if not by_principal:
            del self._patterns[_pattern_of(acl)]
        self._count(acl, -1)

    def select(self, wanted: AclFilter) -> list[Acl]:
        """Return the ACLs that a filter selects, sorted."""
        if None not in wanted and wanted.pattern_type != PatternType.MATCH:
            return [acl] if (acl := Acl._make(wanted)) in self else []
        return sorted(filter(wanted.matches, self))

    def of_resource(self, resource_type: ResourceType, name: str) -> list[Mapping[str, Set[Acl]]]:
        """Return the ACLs by principal of each pattern that matches a resource; none is empty."""
        patterns = [(resource_type, PatternType.LITERAL, each) for each in (name, WILDCARD)]
        patterns += [
            (resource_type, PatternType.PREFIXED, name[:length])
            for length in self._prefix_lengths
            if length <= len(name)
        ]
        return [self._patterns[each] for each in patterns if each in self._patterns]

    def _count(self, acl: Acl, change: int) -> None:
        self.version += 1
        if acl.pattern_type == PatternType.PREFIXED:
            length = len(acl.resource_name)
            self._prefix_lengths[length] += change
            if not self._prefix_lengths[length]:
                del self._prefix_lengths[length]


def _pattern_of(acl: Acl) -> _Pattern:
    return acl.resource_type, acl.pattern_type, acl.resource_name
