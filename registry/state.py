"""Subjects, versions and ids, as the records of `_schemas` have made them. PURE.

Only `replay` and `skip` change the state, so all registries on a topic have the same one.

Invariants:

- An id stands for one schema. A record that gives it another one is refused.
- `max_id` never falls, and counts the ids of deleted, damaged and foreign records too.
"""

from collections.abc import Iterator
from typing import Final

from .errors import Code, RegistryError
from .records import (
    Change,
    Fields,
    IdRetired,
    Setting,
    SettingKind,
    SubjectCleared,
    SubjectDeleted,
    VersionRemoved,
    WriteEnded,
    decode,
    ids_in,
)
from .schema import Schema, Version

LATEST: Final = -1
MAX_REFERENCES: Final = 500
"""The limit for all schemas that one schema uses, directly or through others."""
MAX_REFERENCE_DEPTH: Final = 50
DEFAULTS: Final[dict[SettingKind, Fields]] = {
    "CONFIG": {"compatibilityLevel": "BACKWARD"},
    "MODE": {"mode": "READWRITE"},
}


class Index[Key]:
    """The versions that have something in common, also the soft-deleted ones."""

    def __init__(self) -> None:
        self._versions: dict[Key, dict[tuple[str, int], Version]] = {}

    def __iter__(self) -> Iterator[Key]:
        return iter(self._versions)

    def all(self, key: Key) -> list[Version]:
        """Return the versions, by subject and number."""
        return sorted(self._versions.get(key, {}).values())

    def first(self, key: Key) -> Version | None:
        """Return one of the versions, in constant time."""
        return next(iter(self._versions.get(key, {}).values()), None)

    def get(self, key: Key, subject: str, number: int) -> Version | None:
        """Return a certain one of the versions."""
        return self._versions.get(key, {}).get((subject, number))

    def add(self, key: Key, version: Version) -> None:
        """Add a version."""
        self._versions.setdefault(key, {})[version.subject, version.number] = version

    def remove(self, key: Key, version: Version) -> None:
        """Remove a version that was added."""
        del self._versions[key][version.subject, version.number]
        if not self._versions[key]:
            del self._versions[key]


class State:
    """The content of a registry."""

    def __init__(self) -> None:
        self.by_subject: Index[str] = Index()
        self.by_id: Index[int] = Index()
        self.by_guid: Index[str] = Index()
        self.by_schema: Index[Schema] = Index()
        self.retired: dict[int, str] = {}
        """The guids of hard-deleted ids."""
        self.settings: dict[tuple[SettingKind, str | None], Fields] = {}
        self.max_id = 0

    def replay(self, key: bytes | None, value: bytes | None) -> Change | None:
        """Apply a record and return its change. Raises ValueError after it has skipped it."""
        try:
            change = decode(key, value)
            if change is not None:
                self._apply(change)
        except ValueError:
            self.max_id = max([self.max_id, *(ids_in(value) or [self.max_id + 1])])
            raise
        return change

    def skip(self, count: int) -> None:
        """Note unreadable records, each of which may have taken the next id."""
        self.max_id += count

    def get(self, subject: str, number: int) -> Version | None:
        """Return a version, even a soft-deleted one. LATEST is the newest that is not deleted."""
        if number == LATEST:
            return next(reversed(self.versions(subject)), None)
        return self.by_subject.get(subject, subject, number)

    def versions(self, subject: str, *, deleted: bool = False) -> list[Version]:
        """Return the versions of a subject in order; with `deleted`, the soft-deleted ones too."""
        return [each for each in self.by_subject.all(subject) if deleted or not each.is_deleted]

    def require_versions(self, subject: str, *, deleted: bool = False) -> list[Version]:
        """Return the same, but raise SUBJECT_NOT_FOUND if there is none."""
        if found := self.versions(subject, deleted=deleted):
            return found
        raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")

    def require_version(self, subject: str, number: int, *, deleted: bool = False) -> Version:
        """Return a version; raises SUBJECT_NOT_FOUND or VERSION_NOT_FOUND."""
        found = self.get(subject, number)
        if found is not None and (deleted or not found.is_deleted):
            return found
        self.require_versions(subject, deleted=deleted)
        raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {number} not found.")

    def users_of(self, subject: str, numbers: set[int]) -> list[Version]:
        """Return the versions that refer to one of these, also the soft-deleted ones."""
        return [
            version
            for schema in self.by_schema
            if any(
                each.subject == subject and each.version in numbers for each in schema.references
            )
            for version in self.by_schema.all(schema)
        ]

    def dependencies(self, schema: Schema) -> tuple[tuple[str, str], ...]:
        """Return the name and the text of all that a schema uses, each after what it uses itself.

        If a name occurs twice, the first one counts. Raises ValueError.
        """
        texts: dict[str, str] = {}

        def visit(user: Schema, path: tuple[Version, ...]) -> None:
            for name, subject, number in user.references:
                used = self.get(subject, number)
                what = f"version {number} of subject '{subject}'"
                if used is None or used.schema.type != schema.type:
                    raise ValueError(
                        f"reference '{name}': there is no {schema.type} schema in {what}"
                    )
                if used in path:
                    raise ValueError(f"{what} refers to itself")
                if len(path) >= MAX_REFERENCE_DEPTH:
                    raise ValueError(f"references are nested more than {MAX_REFERENCE_DEPTH} deep")
                if name not in texts:
                    visit(used.schema, (*path, used))
                    texts.setdefault(name, used.schema.text)
                if len(texts) > MAX_REFERENCES:
                    raise ValueError(f"it uses more than {MAX_REFERENCES} other schemas")

        visit(schema, ())
        return tuple(texts.items())

    def setting(self, kind: SettingKind, subject: str | None) -> Fields:
        """Return the config or the mode in effect for a subject, or for all with None."""
        general = DEFAULTS[kind] | self.settings.get((kind, None), {})
        if general.get("mode") == "READONLY_OVERRIDE":
            return general
        return general | self.settings.get((kind, subject), {})

    def _apply(self, change: Change) -> None:
        match change:
            case Version():
                owner = self.by_id.first(change.id)
                if owner is not None and owner.schema != change.schema:
                    raise ValueError(f"id {change.id} stands for another schema")
                self._put(change)
            case VersionRemoved(subject, number):
                self._remove(subject, number)
            case SubjectDeleted(subject, last_number):
                for each in self.versions(subject):
                    if each.number <= last_number:
                        self._put(each._replace(is_deleted=True))
            case SubjectCleared(subject):
                for name in list(self.by_subject) if subject is None else [subject]:
                    for each in self.by_subject.all(name):
                        if each.is_deleted:
                            self._remove(name, each.number)
            case Setting(kind, subject, fields):
                self.settings[kind, subject] = fields
            case IdRetired(schema_id, guid):
                self.retired[schema_id] = guid
            case WriteEnded(max_id):
                self.max_id = max(self.max_id, max_id)

    def _put(self, version: Version) -> None:
        self._remove(version.subject, version.number)
        self.max_id = max(self.max_id, version.id)
        self.by_subject.add(version.subject, version)
        self.by_id.add(version.id, version)
        self.by_guid.add(version.guid, version)
        self.by_schema.add(version.schema, version)

    def _remove(self, subject: str, number: int) -> None:
        if (version := self.get(subject, number)) is not None:
            self.by_subject.remove(subject, version)
            self.by_id.remove(version.id, version)
            self.by_guid.remove(version.guid, version)
            self.by_schema.remove(version.schema, version)
