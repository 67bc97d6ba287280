"""Converts values of an annotated type to JSON and back, for tasks and serializers.

A value arrives equal, or its sender refuses it. Pydantic does not promise that: it writes a secret
as asterisks, NaN as null, and only some fields of a subclass. So the sender converts each value in
both directions, and compares.

Pydantic takes 60 ms to import, so only the first `Conversion` imports it. The messages name fields
but no values, which may be secret.
"""

from collections.abc import Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from .comparison import Comparison, Difference, parts_of

if TYPE_CHECKING:
    from zoneinfo import ZoneInfo

MAX_PATH_LENGTH: Final = 20


class Reading(NamedTuple):
    """The rules by which JSON is read. The defaults are those for a record."""

    is_exact: bool = True
    """A Decimal gets all digits of a number, and a string of digits is not a time."""
    takes_all: bool = False
    """A key that no field takes is an error, unless the class sets `extra`."""
    was_plain: bool | None = None
    """Whether the sender's value was plain JSON, which decides in a union; None if unknown."""
    is_job: bool = False
    """A number for a date needs no unit. The writer keeps zones and the names in named tuples."""
    has_zones: bool = False
    """A time gets the zone that `convert_with_zones` has for it."""


class Conversion:
    """The JSON form of one type."""

    def __init__(self, annotation: Any, reading: Reading) -> None:
        """`reading` is how the receivers read what `encode` writes.

        Raises TypeError if pydantic does not know the type, and NameError for an unknown name.
        """
        import pydantic
        import pydantic_core

        from . import core_schemas

        try:
            schema = core_schemas.schema_of(annotation)
        except (pydantic.PydanticUserError, pydantic_core.SchemaError, ImportError) as error:
            reason = str(error).partition("\n")[0].partition(". ")[0]
            raise TypeError(f"pydantic cannot convert {annotation!r}: {reason}") from None
        self._core, self._rules, self._reading = pydantic_core, core_schemas, reading
        self._schema = core_schemas.rewritten(schema, core_schemas.with_usable_values)
        self._config = core_schemas.config_of(self._schema, annotation)
        self._validators: dict[Reading, pydantic_core.SchemaValidator] = {}
        to_keep = core_schemas.classes_to_keep(self._schema)
        self.difference = Comparison(to_keep, keeps_zones=reading.is_job).difference
        self.has_named_tuples = core_schemas.has_named_tuples(self._schema)
        self.runs_code = core_schemas.runs_code(self._schema)
        """Whether a validator or a method such as `__post_init__` may see the values."""
        self.field_keys = core_schemas.field_keys(self._schema)
        """For each class in the type, the keys in JSON of each field, the written one first."""

    def encode(self, value: object, name: str) -> bytes:
        """Return a value's JSON; raises TypeError unless it arrives equal.

        The message begins with the path of the field, from `name` on.
        """
        data, arrived = self.round_trip(value, name)
        if found := self.difference(value, arrived):
            raise unequal(name, found)
        return data

    def round_trip(self, value: object, name: str) -> tuple[bytes, Any]:
        """Return a value's JSON, and what a receiver makes of it; raises TypeError."""
        try:
            data = self._serializer.to_json(value, by_alias=True, round_trip=True, warnings=False)
            if data.find(b"NaN") >= 0 or data.find(b"Infinity") >= 0:
                self.parse(data)
        except ValueError as error:
            raise TypeError(f"{name}{self._unwritable(value)} has no JSON form: {error}") from None
        try:
            return data, self.decode(data, name, self._reading)
        except ValueError as error:
            raise TypeError(str(error)) from None

    def parse(self, data: bytes) -> Any:
        """Return JSON as plain values; raises ValueError, also for NaN."""
        return self._core.from_json(data, allow_inf_nan=False)

    def decode(self, data: bytes, name: str, reading: Reading, source: bytes = b"") -> Any:
        """Return the value in JSON; raises ValueError, whose message begins as in `encode`.

        If `data` was written from parsed JSON, `source` is the text that has all its digits.
        """
        validator = self._validators.get(reading) or self._validator_for(reading)
        try:
            try:
                return validator.validate_json(data, by_name=True)
            except self._rules.NeedsSource:
                with self._rules.numbers_from(source or data):
                    return validator.validate_json(data, by_name=True)
        except self._core.ValidationError as error:
            raise ValueError(f"{name}{self._rules.described(error)}") from None

    def convert_with_zones(self, parsed: object, name: str, zones: Mapping[str, ZoneInfo]) -> Any:
        """Do the same as `convert`, but give times their zones before any validator sees them.

        The keys of `zones` are the results of `isoformat`.
        """
        with self._rules.zones_from(zones):
            return self.convert(parsed, name, self._reading._replace(has_zones=True))

    def convert(self, parsed: object, name: str, reading: Reading, source: bytes = b"") -> Any:
        """Do the same as `decode` for parsed JSON; strict models accept only JSON's own text."""
        try:
            data = self._core.to_json(parsed)
        except ValueError as error:
            raise ValueError(f"{name} does not fit its type: {error}") from None
        return self.decode(data, name, reading, source)

    def validated(self, value: object) -> Any:
        """Return the value after a validation that converts nothing; raises for another type."""
        reading = Reading(is_exact=False, was_plain=True, is_job=True)
        validator = self._validators.get(reading) or self._validator_for(reading)
        return validator.validate_python(value, strict=True)

    @cached_property
    def _serializer(self) -> Any:
        rules = self._rules
        schema = rules.rewritten(self._schema, rules.with_readable_aliases)
        if self._reading.is_job:
            schema = rules.rewritten(schema, rules.without_derived_fields)
            if self.has_named_tuples:
                schema = rules.rewritten(schema, rules.with_names_in_tuples)
        else:
            schema = rules.rewritten(schema, rules.without_exempt_objects)
        return self._core.SchemaSerializer(schema, self._config, _use_prebuilt=False)

    def _validator_for(self, reading: Reading) -> Any:
        rules, schema = self._rules, self._schema
        if reading.was_plain is False:
            schema = rules.without_plain_choices(schema)
        if not reading.is_job:
            schema = rules.with_times_in_their_classes(schema)
        for rule, applies in (
            (rules.with_plain_choices_first, reading.was_plain),
            # The numbers of a converted value were floats in its sender, so they have all digits.
            (rules.with_all_digits, reading.is_exact and reading.was_plain is not False),
            (rules.with_exact_times, reading.is_exact and reading.is_job),
            (rules.with_known_units, not reading.is_job),
            (rules.with_zones, reading.has_zones),
            (rules.without_unknown_keys, reading.takes_all),
            (rules.without_hidden_losses, reading.takes_all),
            (rules.with_checked_init, reading.is_exact),
        ):
            schema = rules.rewritten(schema, rule) if applies else schema
        # By default, a model's own validator would take the place of its rewritten schema.
        found = self._core.SchemaValidator(schema, self._config, _use_prebuilt=False)
        self._validators[reading] = found
        return found

    def _unwritable(self, value: object) -> str:
        """Return the path of the part that has no JSON form, which pydantic does not name."""
        path = ""
        for _ in range(MAX_PATH_LENGTH):
            for step, part in parts_of(value):
                try:
                    self.parse(self._core.to_json(part))
                except ValueError:
                    path, value = path + step, part
                    break
            else:
                break
        return path


def unequal(name: str, found: Difference) -> TypeError:
    """Return the error for a part of a value that would change on its way."""
    return TypeError(f"{name}{found.path} would not arrive equal, because {found.reason}")
