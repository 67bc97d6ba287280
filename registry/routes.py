"""Confluent's REST API: paths, parameters and JSON. `ROUTES` at the end lists it.

A handler takes the store and a `Call`, returns a value of JSON, and raises RegistryError. After
Unanswered, it is called again.
"""

import json
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Final, NamedTuple, cast

from . import rules
from .answers import Answers
from .errors import Code, RegistryError, invalid_schema
from .formats import questions
from .formats.parsing import TYPES
from .records import CONTRACT_FIELDS, Fields, SettingKind, schema_fields, version_fields
from .rules import Proposal
from .schema import Schema, Version, is_positive_int32, schema_of
from .state import LATEST, State
from .store import Store

MAX_SUBJECT_CHARACTERS: Final = 1000
PATIENCE_S: Final = 2.0
"""How long a look-up waits for the cluster, before the last known state may answer it."""


class Call(NamedTuple):
    """A request; `arguments` are the parts of its path that the route leaves open."""

    arguments: list[str]
    query: Mapping[str, str]
    body: bytes
    answers: Answers

    @property
    def subject(self) -> str:
        """The first argument; raises INVALID_SUBJECT."""
        name = self.arguments[0]
        if name.startswith(":."):
            raise RegistryError(Code.INVALID_SUBJECT, "Contexts are not supported")
        if not 0 < len(name) <= MAX_SUBJECT_CHARACTERS or any(each < " " for each in name):
            message = f"A subject has 1 to {MAX_SUBJECT_CHARACTERS} characters, and no controls"
            raise RegistryError(Code.INVALID_SUBJECT, message)
        return name

    @property
    def scope(self) -> str | None:
        """The subject, or None if the path has none."""
        return self.subject if self.arguments else None

    @property
    def number(self) -> int:
        """The second argument as a version; raises INVALID_VERSION."""
        text = self.arguments[1]
        if text in ("latest", "-1"):
            return LATEST
        if not is_positive_int32(_integer(text)):
            raise RegistryError(
                Code.INVALID_VERSION,
                f"The specified version '{text}' is not a valid version id. Allowed values are "
                'between [1, 2^31-1] and the string "latest"',
            )
        return int(text)

    def flag(self, name: str) -> bool:
        """Return whether a parameter of the query is true."""
        return self.query.get(name, "").lower() == "true"

    def fields(self) -> Fields:
        """Return the body without its nulls; raises BAD_REQUEST."""
        try:
            value: object = json.loads(self.body)
        except (ValueError, RecursionError) as error:
            raise RegistryError(Code.BAD_REQUEST, f"The body is not JSON: {error}") from error
        if not isinstance(value, dict):
            raise RegistryError(Code.BAD_REQUEST, "The body must be a JSON object")
        return {name: each for name, each in cast(Fields, value).items() if each is not None}

    def proposal(self) -> Proposal:
        """Return the schema in the body; raises INVALID_SCHEMA."""
        fields = self.fields()
        numbers = [fields.get(name, 0) for name in ("id", "version")]
        try:
            if any(map(fields.get, CONTRACT_FIELDS)):
                raise ValueError('data contracts are not supported: omit "metadata" and "ruleSet"')
            if not all(each in (0, -1) or is_positive_int32(each) for each in numbers):
                raise ValueError('"id" and "version" must be between 1 and 2^31-1')
            schema = schema_of(fields)
        except ValueError as error:
            raise invalid_schema(error) from error
        return Proposal(schema, self.flag("normalize"), *(max(int(each), 0) for each in numbers))

    def selected(self, versions: Iterable[Version]) -> list[Version]:
        """Return the versions that the parameters `deleted` and `deletedOnly` ask for."""
        if self.flag("deletedOnly"):
            return [each for each in versions if each.is_deleted]
        return [each for each in versions if not each.is_deleted or self.flag("deleted")]

    def page[T](self, items: Iterable[T]) -> list[T]:
        """Return the items that the parameters `offset` and `limit` ask for."""
        offset, limit = (_integer(self.query.get(name, "")) for name in ("offset", "limit"))
        return list(items)[offset or 0 :][: limit or None]


class Text(NamedTuple):
    """A result that is sent as it is."""

    text: str


type Handler = Callable[[Store, Call], Awaitable[Any]]


def _integer(text: str) -> int | None:
    return int(text) if text.isascii() and text.isdecimal() and len(text) <= 10 else None


async def _find_lasting[T](store: Store, find: Callable[[State], T]) -> T:
    """Look up what never changes. If the last known state has it, the cluster may be down."""
    try:
        state = await store.read(PATIENCE_S)
    except RegistryError:
        try:
            return find(store.state)
        except RegistryError:
            state = await store.read()
    return find(state)


def _formatted(store: Store, call: Call, schema: Schema) -> Schema:
    if call.query.get("format", "").lower() != questions.FORMATS.get(schema.type):
        return schema
    text = call.answers.get(questions.formatted, rules.source(store.state, schema))
    return schema._replace(text=text)


def _version_json(store: Store, call: Call, version: Version) -> Fields:
    return version_fields(version._replace(schema=_formatted(store, call, version.schema)))


def _constant(value: Any) -> Handler:
    async def handler(store: Store, call: Call) -> Any:
        return value

    return handler


def _text_of(handler: Handler) -> Handler:
    async def text_handler(store: Store, call: Call) -> Text:
        return Text((await handler(store, call))["schema"])

    return text_handler


# Schemas


def _require_schema(found: Version | None, call: Call) -> Version:
    if found is None:
        raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {call.arguments[0]} not found")
    return found


def _with_id(state: State, call: Call) -> Version:
    return _require_schema(state.by_id.first(_integer(call.arguments[0]) or 0), call)


async def _get_by_id(store: Store, call: Call) -> Fields:
    found = await _find_lasting(store, lambda state: _with_id(state, call))
    extra = {"maxId": store.state.max_id} if call.flag("fetchMaxId") else {}
    return {"guid": found.guid} | schema_fields(_formatted(store, call, found.schema)) | extra


async def _get_by_guid(store: Store, call: Call) -> Fields:
    guid = call.arguments[0].lower()
    found = await _find_lasting(
        store, lambda state: _require_schema(state.by_guid.first(guid), call)
    )
    return {"guid": found.guid} | schema_fields(_formatted(store, call, found.schema))


async def _users_of_id(store: Store, call: Call) -> list[Version]:
    state = await store.read()
    return call.selected(state.by_id.all(_with_id(state, call).id))


async def _subjects_of_id(store: Store, call: Call) -> list[str]:
    return call.page(dict.fromkeys(each.subject for each in await _users_of_id(store, call)))


async def _versions_of_id(store: Store, call: Call) -> list[Fields]:
    found = await _users_of_id(store, call)
    return call.page({"subject": each.subject, "version": each.number} for each in found)


def _subjects(state: State, call: Call) -> dict[str, list[Version]]:
    """Return the selected versions of the subjects that have any, and the `subjectPrefix`."""
    prefix = call.query.get("subjectPrefix", "").removeprefix(":*:").removeprefix(":.:")
    names = sorted(name for name in state.by_subject if name.startswith(prefix))
    return {name: found for name in names if (found := call.selected(state.by_subject.all(name)))}


async def _list_schemas(store: Store, call: Call) -> list[Fields]:
    first = -1 if call.flag("latestOnly") else 0
    subjects = _subjects(await store.read(), call).values()
    return list(
        map(version_fields, call.page(each for found in subjects for each in found[first:]))
    )


# Subjects


async def _list_subjects(store: Store, call: Call) -> list[str]:
    state = await store.read()
    names = _subjects(state, call)
    return call.page(
        name for name in names if not (call.flag("deletedOnly") and state.versions(name))
    )


async def _list_versions(store: Store, call: Call) -> list[int]:
    deleted = call.flag("deleted") or call.flag("deletedOnly")
    versions = (await store.read()).require_versions(call.subject, deleted=deleted)
    return call.page(each.number for each in call.selected(versions))


async def _get_version(store: Store, call: Call) -> Fields:
    def find(state: State) -> Version:
        return state.require_version(call.subject, call.number, deleted=call.flag("deleted"))

    found = find(await store.read()) if call.number == LATEST else await _find_lasting(store, find)
    return _version_json(store, call, found)


async def _referenced_by(store: Store, call: Call) -> list[int]:
    state = await store.read()
    version = state.require_version(call.subject, call.number, deleted=True)
    users = state.users_of(version.subject, {version.number})
    return call.page(sorted({each.id for each in users if not each.is_deleted}))


async def _look_up(store: Store, call: Call) -> Fields:
    proposal, state = call.proposal(), await store.read()
    found = rules.look_up(state, call.answers, call.subject, proposal, deleted=call.flag("deleted"))
    return _version_json(store, call, found)


async def _register(store: Store, call: Call) -> Fields:
    subject, proposal = call.subject, call.proposal()
    # Without the text: confluent-kafka would cache it, and later take it for a descriptor.
    found = await store.write(lambda state: rules.register(state, call.answers, subject, proposal))
    return {"id": found.id, "guid": found.guid, "subject": subject, "version": found.number}


async def _delete_version(store: Store, call: Call) -> int:
    where, permanent = (call.subject, call.number), call.flag("permanent")
    return await store.write(lambda state: rules.delete_version(state, *where, permanent=permanent))


async def _delete_subject(store: Store, call: Call) -> list[int]:
    subject, permanent = call.subject, call.flag("permanent")
    return await store.write(
        lambda state: rules.delete_subject(state, subject, permanent=permanent)
    )


async def _test_compatibility(store: Store, call: Call) -> Fields:
    proposal, state, old = call.proposal(), await store.read(), None
    if len(call.arguments) > 1 and (call.number != LATEST or state.versions(call.subject)):
        if not state.versions(call.subject):
            raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {call.number} not found.")
        old = state.require_version(call.subject, call.number)
    try:
        found = rules.problems(state, call.answers, call.subject, proposal, old)
    except RegistryError as error:
        if error.code is not Code.INVALID_SCHEMA or not call.flag("verbose"):
            raise
        found = [str(error)]
    return {"is_compatible": not found} | ({"messages": found} if call.flag("verbose") else {})


# Configs and modes


def _get_setting(kind: SettingKind, missing: Code) -> Handler:
    async def handler(store: Store, call: Call) -> Fields:
        state, subject = await store.read(), call.scope
        if subject and not state.settings.get((kind, subject)) and not call.flag("defaultToGlobal"):
            raise RegistryError(missing, f"Subject '{subject}' has no {kind.lower()} of its own")
        return state.setting(kind, subject)

    return handler


def _delete_setting(kind: SettingKind) -> Handler:
    async def handler(store: Store, call: Call) -> Fields:
        return await store.write(lambda state: rules.delete_setting(state, kind, call.scope))

    return handler


def _choice(value: object, choices: tuple[str, ...], code: Code) -> str:
    if str(value).upper() not in choices:
        what = code.name.lower().replace("_", " ").capitalize()
        raise RegistryError(code, f"{what} {value!r:.50}: use one of {', '.join(choices)}")
    return str(value).upper()


async def _put_config(store: Store, call: Call) -> Fields:
    given = call.fields()
    fields: Fields = {}
    for name, value in given.items():
        if name in ("compatibility", "compatibilityLevel"):
            level = _choice(value, rules.LEVELS, Code.INVALID_COMPATIBILITY_LEVEL)
            fields["compatibilityLevel"] = given[name] = level
        elif name == "normalize" and isinstance(value, bool):
            fields[name] = value
        elif value:
            message = f'"{name:.50}" is not supported: a config has "compatibility" and "normalize"'
            raise RegistryError(Code.NOT_SUPPORTED, message)
    await store.write(lambda state: rules.set_config(state, call.scope, fields))
    return given


async def _put_mode(store: Store, call: Call) -> Fields:
    mode = _choice(call.fields().get("mode"), rules.MODES, Code.INVALID_MODE)
    force = call.flag("force")
    await store.write(lambda state: rules.set_mode(state, call.scope, mode, force=force))
    return {"mode": mode}


class Route(NamedTuple):
    """A method and a path, in which `*` stands for an argument."""

    method: str
    path: str
    handler: Handler
    is_write: bool = False


ROUTES: Final = (
    Route("GET", "schemas/ids/*", _get_by_id),
    Route("GET", "schemas/ids/*/schema", _text_of(_get_by_id)),
    Route("GET", "schemas/ids/*/subjects", _subjects_of_id),
    Route("GET", "schemas/ids/*/versions", _versions_of_id),
    Route("GET", "schemas/guids/*", _get_by_guid),
    Route("GET", "schemas/types", _constant(list(TYPES))),
    Route("GET", "schemas", _list_schemas),
    Route("GET", "subjects", _list_subjects),
    Route("POST", "subjects/*", _look_up),
    Route("DELETE", "subjects/*", _delete_subject, is_write=True),
    Route("GET", "subjects/*/versions", _list_versions),
    Route("POST", "subjects/*/versions", _register, is_write=True),
    Route("GET", "subjects/*/versions/*", _get_version),
    Route("DELETE", "subjects/*/versions/*", _delete_version, is_write=True),
    Route("GET", "subjects/*/versions/*/schema", _text_of(_get_version)),
    Route("GET", "subjects/*/versions/*/referencedby", _referenced_by),
    Route("POST", "compatibility/subjects/*/versions", _test_compatibility),
    Route("POST", "compatibility/subjects/*/versions/*", _test_compatibility),
    *(
        route
        for end in ("", "/*")
        for route in (
            Route("GET", f"config{end}", _get_setting("CONFIG", Code.CONFIG_NOT_FOUND)),
            Route("PUT", f"config{end}", _put_config, is_write=True),
            Route("DELETE", f"config{end}", _delete_setting("CONFIG"), is_write=True),
            Route("GET", f"mode{end}", _get_setting("MODE", Code.MODE_NOT_FOUND)),
            Route("PUT", f"mode{end}", _put_mode, is_write=True),
            Route("DELETE", f"mode{end}", _delete_setting("MODE"), is_write=True),
        )
    ),
    Route("GET", "contexts", _constant(["."])),
    Route("GET", "", _constant({})),
)


def find_route(method: str, parts: list[str]) -> tuple[Route, list[str]]:
    """Return the route for the parts of a path, and its arguments; raises RegistryError."""
    error = RegistryError(Code.NOT_FOUND, "HTTP 404 Not Found")
    for route in ROUTES:
        pattern = route.path.split("/")
        pairs = list(zip(pattern, parts, strict=False))
        if len(pattern) == len(parts) and all(ours in ("*", part) for ours, part in pairs):
            if route.method == method:
                return route, [part for ours, part in pairs if ours == "*"]
            error = RegistryError(Code.METHOD_NOT_ALLOWED, "HTTP 405 Method Not Allowed")
    raise error
