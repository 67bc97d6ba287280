"""What a request changes: new versions, deletions, configs and modes.

The functions only read the state. Those for changes return a `Decision`: the records to write, and
the result to send once these are in the log. All raise RegistryError, and those that take `Answers`
also raise Unanswered.

    mode                          new versions                    deletions, configs
    READWRITE                     checked, with the next id       allowed
    IMPORT                        unchecked, with the given id    allowed
    READONLY, READONLY_OVERRIDE   refused                         refused
"""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from .answers import Answers, Question
from .errors import Code, RegistryError, invalid_schema
from .formats import questions
from .formats.questions import Identity, Source
from .records import Change, Fields, IdRetired, Setting, SettingKind, SubjectDeleted, VersionRemoved
from .schema import MAX_INT32, Reference, Schema, Version
from .state import LATEST, State

LEVELS: Final = (
    "NONE",
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
)
MODES: Final = ("READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT")


class Decision[T](NamedTuple):
    """The records of a change, and its result."""

    changes: Sequence[Change]
    result: T


class Proposal(NamedTuple):
    """A schema in a request. Only an import has an `id`; 0 stands for none."""

    schema: Schema
    normalize: bool = False
    id: int = 0
    number: int = 0


def source(state: State, schema: Schema) -> Source:
    """Return a schema with the texts of its references; raises INVALID_SCHEMA."""
    try:
        used = state.dependencies(schema) if schema.references else ()
    except ValueError as error:
        raise invalid_schema(error) from error
    return Source(schema.type, schema.text, used)


def look_up(
    state: State, answers: Answers, subject: str, proposal: Proposal, *, deleted: bool = False
) -> Version:
    """Return the version of a subject that has this schema, or an equivalent one."""
    versions = state.require_versions(subject, deleted=deleted)
    search = _Search(state, answers, subject, proposal)
    found = search.find(versions) or search.find(versions, with_any_indexes=True)
    if found is None:
        raise RegistryError(Code.SCHEMA_NOT_FOUND, "Schema not found")
    return found


def register(state: State, answers: Answers, subject: str, proposal: Proposal) -> Decision[Version]:
    """Add a version to a subject, unless it has one with this schema."""
    search, candidates = _Search(state, answers, subject, proposal), state.versions(subject)
    if proposal.id or proposal.number:
        candidates = [
            each
            for each in candidates
            if proposal.id in (0, each.id) and proposal.number in (0, each.number)
        ]
    if found := search.find(candidates):
        return Decision([], found)
    _check_writable(state, subject)
    next_number = (
        max((each.number for each in state.versions(subject, deleted=True)), default=0) + 1
    )
    number = proposal.number or next_number
    if state.setting("MODE", subject)["mode"] == "IMPORT":
        version = _imported(state, subject, number, proposal.id, search)
        search.identities([version])  # Spares the next registration from parsing all imports.
    else:
        if proposal.id:
            raise _not_permitted(f"Subject {subject} is not in import mode")
        if number != next_number:
            message = f"Version {number} is not the next one, which is {next_number}"
            raise RegistryError(Code.INVALID_SCHEMA, message)
        schema = search.canonical()
        answers.get(questions.check_new, source(state, schema))
        _check_compatible(state, answers, subject, schema)
        if same := next(filter(None, map(state.by_schema.first, search.spellings())), None):
            version = Version(subject, number, same.id, same.guid, same.schema)
        else:
            version = Version(subject, number, state.max_id + 1, schema.guid(), schema)
    if max(version.id, version.number) > MAX_INT32:
        raise _not_permitted(f"An id or a version cannot be higher than {MAX_INT32}")
    return Decision([version], version)


def problems(
    state: State, answers: Answers, subject: str, proposal: Proposal, old: Version | None = None
) -> list[str]:
    """Return why the subject's level refuses a schema; with `old`, compare it only to that one."""
    search = _Search(state, answers, subject, proposal)
    schema = search.canonical()
    try:
        answers.get(questions.check_new, source(state, schema))
    except RegistryError:
        if search.find(state.versions(subject)) is None:
            raise
    return _problems(state, answers, subject, schema, [old] if old else state.versions(subject))


def delete_version(state: State, subject: str, number: int, *, permanent: bool) -> Decision[int]:
    """Delete a version softly; with `permanent`, remove one that is soft-deleted."""
    state.require_versions(subject, deleted=True)
    version = state.require_version(subject, number, deleted=permanent or number != LATEST)
    what = f"Subject '{subject}' Version {version.number}"
    if permanent and not version.is_deleted:
        message = f"{what} was not deleted first before being permanently deleted"
        raise RegistryError(Code.VERSION_NOT_SOFT_DELETED, message)
    if version.is_deleted and not permanent:
        message = f"{what} was soft deleted. Set permanent=true to delete permanently"
        raise RegistryError(Code.VERSION_SOFT_DELETED, message)
    _check_deletable(state, [version], permanent)
    changes = _removal(state, [version]) if permanent else [version._replace(is_deleted=True)]
    return Decision(changes, version.number)


def delete_subject(state: State, subject: str, *, permanent: bool) -> Decision[list[int]]:
    """Delete all versions softly; with `permanent`, remove a subject that is soft-deleted."""
    versions, live = state.require_versions(subject, deleted=True), state.versions(subject)
    if permanent and live:
        message = f"Subject '{subject}' was not deleted first before being permanently deleted"
        raise RegistryError(Code.SUBJECT_NOT_SOFT_DELETED, message)
    if not permanent and not live:
        message = f"Subject '{subject}' was soft deleted. Set permanent=true to delete permanently"
        raise RegistryError(Code.SUBJECT_SOFT_DELETED, message)
    _check_deletable(state, live or versions, permanent)
    changes = (
        _removal(state, versions) if permanent else [SubjectDeleted(subject, versions[-1].number)]
    )
    return Decision(changes, [each.number for each in live or versions])


def set_config(state: State, subject: str | None, fields: Fields) -> Decision[None]:
    """Change these fields of a config, and keep the others."""
    _check_writable(state, subject)
    old = state.settings.get(("CONFIG", subject), {})
    return Decision([Setting("CONFIG", subject, old | fields)], None)


def set_mode(state: State, subject: str | None, mode: str, *, force: bool) -> Decision[None]:
    """Change a mode. Without `force`, an import can begin only where there is no schema."""
    begins_import = mode == "IMPORT" != state.setting("MODE", subject)["mode"]
    subjects = state.by_subject if subject is None else [subject]
    if begins_import and not force and any(map(state.versions, subjects)):
        raise _not_permitted("Cannot import since found existing subjects; add force=true")
    return Decision([Setting("MODE", subject, {"mode": mode})], None)


def delete_setting(state: State, kind: SettingKind, subject: str | None) -> Decision[Fields]:
    """Remove a config or a mode, and return it."""
    if subject is not None and not state.settings.get((kind, subject)):
        raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")
    if kind == "CONFIG":
        _check_writable(state, subject)
    return Decision([Setting(kind, subject, {})], state.setting(kind, subject))


class _Search:
    """Finds the schema of a request among versions.

    Several versions can have the same meaning. So that each keeps its id, the same text counts
    first, then the same canonical text, and only then the same meaning.
    """

    def __init__(self, state: State, answers: Answers, subject: str, proposal: Proposal) -> None:
        self._state, self._answers, self._proposal = state, answers, proposal
        self.sent = _with_fixed_references(state, proposal.schema)
        is_configured = state.setting("CONFIG", subject).get("normalize") is True
        self._normalize = proposal.normalize or is_configured

    def spellings(self) -> list[Schema]:
        """Return the forms in which the schema may be stored; raises INVALID_SCHEMA."""
        sent, normalize = self.sent, self._normalize
        texts = self._answers.get(
            questions.spellings, source(self._state, sent), normalize, self._proposal.normalize
        )
        references = tuple(sorted(set(sent.references))) if normalize else sent.references
        return [sent._replace(text=each, references=references) for each in texts]

    def canonical(self) -> Schema:
        """Return the form in which a new version stores the schema; raises INVALID_SCHEMA."""
        return self.spellings()[-1]

    def find(self, versions: list[Version], *, with_any_indexes: bool = False) -> Version | None:
        """Return the best match. `with_any_indexes` lets Protobuf's entries have other places."""
        by_text = {each.schema[:3]: each for each in versions}  # A contract does not count.
        if found := by_text.get(self._proposal.schema[:3]):
            return found  # This needs no parser, so it finds whatever another registry has stored.
        for schema in self.spellings():
            if found := by_text.get(schema[:3]):
                return found
        new = source(self._state, self.canonical())
        wanted = self._answers.get(questions.identity, new, self._normalize)
        for version, stored in self.identities(versions):
            is_same = isinstance(stored, Identity) and stored.meaning == wanted.meaning
            if is_same and (with_any_indexes or stored.indexes in (None, wanted.indexes)):
                return version
        return None

    def identities(self, versions: list[Version]) -> Iterator[tuple[Version, Any]]:
        """Return the candidates with their identities, newest first.

        They have the references of the request, or any if it has none: it may write them out.
        """
        kind, references = self.sent.type, set(self.sent.references)
        candidates: list[Version] = []
        asked: list[Question] = []
        for each in reversed(versions):
            schema = each.schema
            if schema.type != kind or (references and references != self._references(schema)):
                continue
            try:
                asked.append((questions.identity, source(self._state, schema), self._normalize))
            except RegistryError:  # It has lost a reference.
                continue
            candidates.append(each)
        return zip(candidates, self._answers.shared(asked), strict=True)

    def _references(self, schema: Schema) -> set[Reference]:
        return set(_with_fixed_references(self._state, schema).references)


def _with_fixed_references(state: State, schema: Schema) -> Schema:
    """Replace LATEST by the version that it stands for now."""
    references = [
        each._replace(version=versions[-1].number)
        if each.version == LATEST and (versions := state.versions(each.subject))
        else each
        for each in schema.references
    ]
    return schema._replace(references=tuple(references))


def _imported(state: State, subject: str, number: int, schema_id: int, search: _Search) -> Version:
    if not schema_id:
        raise _not_permitted(f"Subject {subject} is in import mode: a schema needs an id")
    by_guid = {each.guid(): each for each in (search.sent, *search.spellings())}
    schema = by_guid.get(state.retired.get(schema_id, ""), search.canonical())
    version = Version(subject, number, schema_id, schema.guid(), schema)
    if owner := state.by_id.first(schema_id):
        is_taken = search.find([owner]) is None
        version = version._replace(guid=owner.guid, schema=owner.schema)
    else:
        is_taken = state.retired.get(schema_id, version.guid) != version.guid
    if is_taken:
        raise _not_permitted(f"Overwrite new schema with id {schema_id} is not permitted.")
    if (old := state.get(subject, number)) and old.id != schema_id:
        raise _not_permitted(f"Version {number} of subject {subject} has the id {old.id}")
    return version


def _check_compatible(state: State, answers: Answers, subject: str, schema: Schema) -> None:
    if found := _problems(state, answers, subject, schema, state.versions(subject)):
        raise RegistryError(
            Code.INCOMPATIBLE_SCHEMA,
            "Schema being registered is incompatible with an earlier schema for subject "
            f'"{subject}", details: {"; ".join(found)}',
        )


def _problems(
    state: State, answers: Answers, subject: str, schema: Schema, versions: list[Version]
) -> list[str]:
    """Return the problems with the newest of these versions that has any."""
    level = str(state.setting("CONFIG", subject)["compatibilityLevel"])
    if level == "NONE":
        return []
    new = source(state, schema)
    comparisons: dict[Question, tuple[int, str]] = {}
    for each in reversed(versions if level.endswith("_TRANSITIVE") else versions[-1:]):
        number, name = each.number, f"version {each.number}"
        try:
            old = source(state, each.schema)
        except RegistryError as error:
            return [f"the change cannot be judged because of {name}: {error}"]
        if not level.startswith("FORWARD"):
            comparisons[questions.problems, new, old] = number, f"it cannot read data of {name}"
        if not level.startswith("BACKWARD"):
            comparisons[questions.problems, old, new] = number, f"{name} cannot read its data"
    if (failed := answers.first(list(comparisons))) is None:
        return []
    return [
        f"{heading}: {problem}"
        for question, (number, heading) in comparisons.items()
        if number == comparisons[failed][0]
        for problem in answers.get(*question)
    ]


def _check_writable(state: State, subject: str | None) -> None:
    if str(state.setting("MODE", subject)["mode"]).startswith("READONLY"):
        what = "The registry" if subject is None else f"Subject {subject}"
        raise _not_permitted(f"{what} is in read-only mode")


def _check_deletable(state: State, versions: list[Version], permanent: bool) -> None:
    """A soft-deleted schema keeps its references from removal, because its id still works."""
    subject = versions[0].subject
    _check_writable(state, subject)
    for user in state.users_of(subject, {each.number for each in versions}):
        if (permanent or not user.is_deleted) and user not in versions:
            raise RegistryError(
                Code.REFERENCE_EXISTS,
                f"One or more references exist to the schema: delete version {user.number} of "
                f"subject '{user.subject}' first",
            )


def _removal(state: State, versions: list[Version]) -> list[Change]:
    """Return the records that remove versions, and with the last one the subject's settings."""
    subject = versions[0].subject
    changes: list[Change] = [IdRetired(each.id, each.guid) for each in versions]
    changes += (VersionRemoved(subject, each.number) for each in versions)
    if len(versions) == len(state.versions(subject, deleted=True)):
        kinds: tuple[SettingKind, ...] = ("CONFIG", "MODE")
        changes += (
            Setting(kind, subject, {}) for kind in kinds if state.settings.get((kind, subject))
        )
    return changes


def _not_permitted(message: str) -> RegistryError:
    return RegistryError(Code.OPERATION_NOT_PERMITTED, message)
