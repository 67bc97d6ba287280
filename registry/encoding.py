"""Writes values of JSON as Schema Registry serializers do; see `decoding` for the layout.

Like the decoder, it uses the topic `_schemas` itself, and needs no running registry.
"""

from collections.abc import Mapping
from pathlib import Path

from ..transport.connector import Connector
from . import rules, schema_file
from .answers import Answers
from .errors import Code, RegistryError
from .formats.parsed import Encode
from .formats.parsing import check_limits, parse, short_errors
from .formats.questions import Source
from .imports import File, Imports, NotFound
from .parsers import Parsers
from .rules import Decision, Proposal
from .schema import PROTOBUF, Reference, Schema, Version
from .state import LATEST, State
from .store import Store
from .topic import TOPIC, new_network


class Encoders:
    """Makes encoders for the schemas of one cluster.

    `message` names a message of a Protobuf schema; None stands for the first. The methods raise
    RegistryError, or ValueError for a schema that cannot be used.
    """

    def __init__(self, bootstrap_servers: str, connector: Connector) -> None:
        self._store = Store(new_network(bootstrap_servers, connector))

    async def close(self) -> None:
        """Close the connections. The encoders go on working."""
        await self._store.close()

    async def for_id(self, schema_id: int, message: str | None) -> Encode:
        """Return the encoder for the schema with this id."""
        if (version := (await self._store.read()).by_id.first(schema_id)) is None:
            raise RegistryError(Code.SCHEMA_NOT_FOUND, f"no schema has the id {schema_id}")
        return self._framing(version, message)

    async def for_subject(self, name: str, message: str | None) -> Encode:
        """Return the encoder for the latest version of SUBJECT, or for SUBJECT:VERSION."""
        state = await self._store.read()
        subject, _, number = name.rpartition(":")
        if state.versions(name) or not (number.isdecimal() or number == "latest"):
            subject, number = name, "latest"
        version = state.require_version(subject, LATEST if number == "latest" else int(number))
        return self._framing(version, message)

    async def for_file(self, subject: str, path: Path, message: str | None) -> Encode:
        """Return the encoder for the schema in a file, and register that unless the subject has it.

        The files that it uses are registered first. The references of the subject's latest version
        name their subjects, and stand in for missing files.
        """
        schema, state = schema_file.read(path), await self._store.read()
        latest = state.get(subject, LATEST)
        inherited = latest.schema.references if latest and latest.schema.type == schema.type else ()
        known = _by_name(state, inherited)
        try:
            with short_errors():
                files = Imports(path, schema, known)
        except NotFound:
            if not inherited:
                raise
            files = Imports(path, schema._replace(references=inherited), known)
        # A syntax error or a wrong name of a message must not register anything.
        _payload(_source(state, files, known), message)
        for name, file in files.uses.items():
            own_subject = known[name].subject if name in known else name
            try:
                version = await self._register(own_subject, _with_references(file, known))
            except RegistryError as error:
                raise ValueError(f"{file.path}: {error}") from error
            known[name] = Reference(name, own_subject, version.number)
        schema = _with_references(files.first, known)
        if schema.references and set(schema.references) <= set(inherited):
            schema = schema._replace(references=inherited)  # Some serializers list more of them.
        return self._framing(await self._register(subject, schema), message)

    async def _register(self, subject: str, schema: Schema) -> Version:
        async def register(answers: Answers) -> Version:
            return await self._store.write(
                lambda state: self._decide(state, answers, subject, schema)
            )

        return await Parsers(in_process=True).run(register)

    def _decide(
        self, state: State, answers: Answers, subject: str, schema: Schema
    ) -> Decision[Version]:
        decision = rules.register(state, answers, subject, Proposal(schema))
        if decision.changes and self._store.has_foreign_end:  # It could give out the same id.
            raise RegistryError(
                Code.OPERATION_NOT_PERMITTED,
                f"another kind of registry was the last to write to {TOPIC}: register the schema "
                f"under the subject {subject} with your registry's REST API first",
            )
        return decision

    def _framing(self, version: Version, message: str | None) -> Encode:
        prefix = b"\0" + version.id.to_bytes(4)
        payload = _payload(rules.source(self._store.state, version.schema), message)
        return lambda value: prefix + payload(value)


def _payload(source: Source, message: str | None) -> Encode:
    if message is not None and source.type != PROTOBUF:
        raise ValueError(f"its type is {source.type}, and only Protobuf schemas have messages")
    return parse(*source).encoder(message)


def _by_name(state: State, references: tuple[Reference, ...]) -> dict[str, Reference]:
    """Return these references, and those of the schemas that they lead to."""
    found: dict[str, Reference] = {}
    waiting = list(references)
    for each in waiting:
        if each.name not in found and (version := state.get(each.subject, each.version)):
            found[each.name] = each
            waiting += version.schema.references
    return found


def _with_references(file: File, known: Mapping[str, Reference]) -> Schema:
    references = tuple(known[name] for name in file.imports if name in known)
    return file.schema._replace(references=file.schema.references + references)


def _source(state: State, files: Imports, known: Mapping[str, Reference]) -> Source:
    """Return the first file with all that it uses; raises ValueError for an invalid import."""
    without_file = {name: known[name] for name in known.keys() - files.uses.keys()}
    texts: dict[str, str] = {}

    def source_of(file: File) -> Source:
        stored = rules.source(state, _with_references(file, without_file))
        texts.update(each for each in stored.dependencies if each[0] not in texts)
        check_limits(*(source := stored._replace(dependencies=tuple(texts.items()))))
        return source

    for name, file in files.uses.items():
        try:
            parse(*source_of(file))
        except ValueError as error:
            raise ValueError(f"{file.path}: {error}") from error
        texts[name] = file.schema.text
    return source_of(files.first)
