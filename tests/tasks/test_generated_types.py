"""Generated types and values: each arrives unchanged or is refused, also if its type changes.

A generated type is described by a tree of plain data, from which a test builds the classes of a
sender and of a worker. The judge, `portrait`, uses no `==` of those classes and none of our code.
"""

import dataclasses
from collections import Counter
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from enum import IntEnum, StrEnum
from pathlib import Path
from typing import Annotated, Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

import pydantic
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from typing_extensions import TypedDict

from minikafka.serializers import json_deserializer_for, json_serializer_for
from minikafka.tasks import Job, Queue, UnknownTask

pytestmark = pytest.mark.slow

State = StrEnum("State", ["paid", "open"])
Level = IntEnum("Level", ["LOW", "HIGH"])
VALUES = {
    str: ["007", "paid", "20240101", "2030-01-31", "a//b", str(UUID(int=1))],
    int: [0, 1, 2**70],
    float: [0.5, 1.0],
    Decimal: [Decimal("7"), Decimal("1234.123456789012345678")],
    UUID: [UUID(int=1), UUID(int=2)],
    date: [date(2030, 1, 31), date.min],
    datetime: [
        datetime(2030, 1, 31),
        datetime(2030, 1, 31, tzinfo=UTC),
        datetime(2030, 1, 31, 9, tzinfo=timezone(timedelta(hours=9))),
        datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin")),
    ],
    Path: [Path("a/b"), Path("007")],
    State: list(State),
    Level: list(Level),
    pydantic.SecretStr: [pydantic.SecretStr("hunter2")],
}
EXAMPLES = settings(max_examples=150, suppress_health_check=list(HealthCheck), deadline=None)


class Member(NamedTuple):
    name: str
    shape: Any
    alias: str | None
    default: str | None


class Class(NamedTuple):
    flavour: str
    has_own_equality: bool
    members: tuple[Member, ...]


class Form(NamedTuple):
    origin: str
    shapes: tuple[Any, ...]


def classes_of(shapes):
    aliases = st.sampled_from([None, "alias", "serialization_alias", "validation_alias"])
    defaults = st.sampled_from([None, "default", "default_factory"])
    members = st.builds(Member, st.sampled_from("abcd"), shapes, aliases, defaults)
    unique = st.lists(members, min_size=1, max_size=3, unique_by=lambda each: each.name)
    flavours = st.sampled_from(["model", "model", "dataclass", "typed dict"])
    return st.builds(Class, flavours, st.booleans(), unique.map(tuple))


def forms_of(shapes):
    origins = st.sampled_from(["list", "dict", "keys", "optional", "tuple", "union"])
    return st.builds(Form, origins, st.tuples(shapes, shapes))


SHAPES = st.recursive(
    st.sampled_from(list(VALUES)), lambda each: classes_of(each) | forms_of(each), max_leaves=5
)


class Types:
    """The types of one program, and values for them."""

    def __init__(self, data, is_careless=False):
        self.is_risky = False
        """Whether a value was drawn that the sender may refuse."""
        self._draw, self._is_careless, self._classes = data.draw, is_careless, {}

    def of(self, shape):
        if isinstance(shape, Class):
            return self._classes.get(shape) or self._classes.setdefault(shape, self._class(shape))
        if not isinstance(shape, Form):
            return shape
        first, second = map(self.of, shape.shapes)
        return {
            "list": list[first],
            "dict": dict[str, first],
            "keys": dict[UUID, first],
            "optional": first | None,
            "tuple": tuple[first, second],
            "union": first | second,
        }[shape.origin]

    def value(self, shape):
        if isinstance(shape, Class):
            return self._instance(shape)
        if not isinstance(shape, Form):
            self.is_risky |= shape is pydantic.SecretStr
            return self._choice(VALUES[shape])
        first, count = shape.shapes[0], self._choice([1, 2, 0])
        match shape.origin:
            case "list":
                return [self.value(first) for _ in range(count)]
            case "dict" | "keys":
                keys = ["0", ""] if shape.origin == "dict" else VALUES[UUID]
                return {key: self.value(first) for key in keys[:count]}
            case "optional":
                return self.value(first) if count else None
            case "tuple":
                return tuple(map(self.value, shape.shapes))
        self.is_risky = True
        return self.value(self._choice(shape.shapes))

    def _choice(self, values):
        return values[self._draw(st.integers(0, len(values) - 1))]

    def _class(self, shape):
        annotations, namespace = {}, {}
        for name, part, alias, default in shape.members:
            options = {alias: name.upper()} if alias and shape.flavour == "model" else {}
            annotations[name] = Annotated[self.of(part), pydantic.Field(**options)]
            if default and shape.flavour != "typed dict":
                value = self.value(part)
                if default == "default_factory" or type(value).__hash__ is None:
                    options = {"default_factory": lambda value=value: value}
                else:
                    options = {"default": value}
                field = pydantic.Field if shape.flavour == "model" else dataclasses.field
                namespace[name] = field(**options)
        if shape.flavour == "typed dict":
            return TypedDict("Fields", annotations)
        namespace["__annotations__"] = annotations
        if shape.has_own_equality:
            namespace["__eq__"] = lambda *_: True
        if shape.flavour == "model":
            return type("Model", (pydantic.BaseModel,), namespace)
        return dataclasses.dataclass(type("Data", (), namespace), kw_only=True)

    def _instance(self, shape):
        kind, is_dict = self.of(shape), shape.flavour == "typed dict"
        chosen = [e for e in shape.members if is_dict or not e.default or self._choice([0, 1])]
        fields = {each.name: self.value(each.shape) for each in chosen}
        if self._is_careless and self._choice(range(8)) == 7:
            self.is_risky = True
            if is_dict:
                return fields | {"further": 1}
            kind = type("Subclass", (kind,), {})
        return getattr(kind, "model_construct", kind)(**fields)


def portrait(value, path=(), shows_unset=True) -> Iterator[tuple]:
    """Yield each fact about a value: the type of each part, its text, and whether it is set."""
    yield path, "type", type(value).__name__
    if isinstance(value, pydantic.BaseModel) or dataclasses.is_dataclass(value):
        parts = vars(value).items()
        if shows_unset and isinstance(value, pydantic.BaseModel):
            yield from (((*path, e), "set", e in value.model_fields_set) for e in vars(value))
    elif isinstance(value, dict | list | tuple):
        parts = value.items() if isinstance(value, dict) else enumerate(value)
    else:
        parts = ()
        yield path, "text", getattr(value, "get_secret_value", value.__str__)()
    for step, part in parts:
        yield from portrait(part, (*path, step), shows_unset)


def facts(value, **options):
    return set(portrait(value, **options))


def task_for(kind):
    def echo(value):
        return value

    echo.__annotations__["value"] = kind
    return Queue("generated").task(echo)


def in_a_job(kind, value):
    task = task_for(kind)
    return task.queue.call(Job.parse(task.job(value).envelope))


def in_a_record(kind, value):
    return json_deserializer_for(kind)(json_serializer_for(kind)(value))


def with_a_typed_part(shape):
    """Return the shape of a pair, since a task does not convert types that JSON has."""
    return Form("tuple", (shape, UUID))


@pytest.mark.parametrize("carry", [in_a_job, in_a_record])
def test_a_value_arrives_unchanged_or_is_refused(carry):
    outcomes = Counter()

    @EXAMPLES
    @given(classes_of(SHAPES).map(with_a_typed_part), st.data())
    def check(shape, data):
        types = Types(data, is_careless=True)
        kind, value = types.of(shape), types.value(shape)
        try:
            arrived = carry(kind, value)
        except TypeError as error:
            assert types.is_risky, error  # noqa: PT017
            assert not isinstance(error, UnknownTask)  # noqa: PT017
            outcomes["refused"] += 1
        else:
            shows_unset = carry is in_a_job
            assert facts(arrived, shows_unset=shows_unset) == facts(value, shows_unset=shows_unset)
            outcomes["arrived"] += 1

    check()
    assert outcomes["arrived"] > outcomes["refused"] > 0


def changes_of(shape) -> Iterator[tuple[str, Any]]:
    """Yield each shape that differs in one field of one class, with the kind of the change."""
    if isinstance(shape, Form):
        for change, part in changes_of(shape.shapes[0]):
            yield change, shape._replace(shapes=(part, shape.shapes[1]))
    if not isinstance(shape, Class):
        return
    for default in "default", None:
        is_optional = default and shape.flavour != "typed dict"
        new = Member("new", int, None, default)
        yield "default" if is_optional else "added", shape._replace(members=(*shape.members, new))
    for index, member in enumerate(shape.members):
        others = [
            ("removed", ()),
            ("renamed", (member._replace(name="renamed"),)),
            ("other default", (member._replace(default="default"),)),
            *((e, (member._replace(shape=part),)) for e, part in changes_of(member.shape)),
        ]
        for change, members in others:
            members = (*shape.members[:index], *members, *shape.members[index + 1 :])
            yield change, shape._replace(members=members)


def test_a_job_for_a_changed_type_runs_with_all_its_values_or_waits():
    outcomes = Counter()

    @EXAMPLES
    @given(classes_of(SHAPES).map(with_a_typed_part), st.data())
    def check(shape, data):
        changes = list(changes_of(shape))
        change, other = changes[data.draw(st.integers(0, len(changes) - 1))]
        senders, workers = Types(data), Types(data)
        kind, value = senders.of(shape), senders.value(shape)
        try:
            job = Job.parse(task_for(kind).job(value).envelope)
        except TypeError:
            assert senders.is_risky
            return
        try:
            arrived = task_for(workers.of(other)).queue.call(job)
        except UnknownTask:
            assert change not in ("default", "other default")
            outcomes["waits"] += 1
            return
        if "union" in repr(shape):  # Another choice of a union may now be the one that fits.
            assert leaves(value) <= leaves(arrived)
        else:
            assert facts(value) <= facts(arrived)
        outcomes["runs"] += 1

    check()
    assert min(outcomes["runs"], outcomes["waits"]) > 10


def leaves(value):
    """Return where a value has simple parts."""
    return {path for path, fact, _ in portrait(value) if fact == "text"}
