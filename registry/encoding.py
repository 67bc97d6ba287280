"""Writes values of JSON as Schema Registry serializers do; see `decoding` for the layout.

Like the decoder, it uses the topic `_schemas` itself, and needs no running registry.
"""

from ..transport.connector import Connector
from . import rules
from .answers import Answers
from .errors import Code, RegistryError
from .formats.parsed import Encode
from .formats.parsing import check_limits, parse
from .parsers import Parsers
from .rules import Decision, Proposal
from .schema import PROTOBUF, Schema, Version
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

    async def for_schema(self, subject: str, schema: Schema, message: str | None) -> Encode:
        """Return the encoder for a schema, and register that unless the subject has it.

        A schema that is not valid alone gets the references of the subject's latest version.
        """
        check_limits(schema.type, schema.text, ())
        latest = (await self._store.read()).get(subject, LATEST)
        if latest is not None and latest.schema.type == schema.type:
            try:
                parse(schema.type, schema.text, ()).check_new()
            except ValueError:
                schema = schema._replace(references=latest.schema.references)
        self._payload(schema, message)  # A wrong name of a message must not register anything.

        async def register(answers: Answers) -> Version:
            return await self._store.write(
                lambda state: self._decide(state, answers, subject, schema)
            )

        return self._framing(await Parsers(in_process=True).run(register), message)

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
        prefix, payload = b"\0" + version.id.to_bytes(4), self._payload(version.schema, message)
        return lambda value: prefix + payload(value)

    def _payload(self, schema: Schema, message: str | None) -> Encode:
        if message is not None and schema.type != PROTOBUF:
            raise ValueError(f"its type is {schema.type}, and only Protobuf schemas have messages")
        return parse(*rules.source(self._store.state, schema)).encoder(message)
