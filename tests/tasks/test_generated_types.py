"""Generated types and values: each arrives unchanged or is refused, also if its type changes.

A generated type is described by a tree of plain data, from which a test builds the classes of a
sender and of a worker. The judge, `portrait`, uses no `==` of those classes and none of our code.
"""

import dataclasses
from collections import Counter, namedtuple
from collections.abc import Iterator
from datetime import UTC, date, datetime, time, timedelta, timezone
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

from minikafka.tasks import Job, UnknownTask

from .typed_tasks import in_a_job, in_a_record, task_for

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
        datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Paris")),
        datetime(2030, 3, 31, 2, 30, tzinfo=ZoneInfo("Europe/Berlin")),  # The clocks skip it.
    ],
    time: [time(9, tzinfo=ZoneInfo("Asia/Seoul")), time(9), time(9, tzinfo=UTC)],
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
    flavours = st.sampled_from(
        ["model", "model", "dataclass", "post init", "typed dict", "named tuple"]
    )
    return st.builds(Class, flavours, st.booleans(), unique.map(tuple))


def forms_of(shapes):
    origins = st.sampled_from(["list", "dict", "keys", "optional", "tuple", "union"])
    return st.builds(Form, origins, st.tuples(shapes, shapes))


SHAPES = st.recursive(
    st.sampled_from([datetime, time, *VALUES]),
    lambda each: classes_of(each) | forms_of(each),
    max_leaves=5,
)


class Types:
    """The types of one program, and values for them."""

    def __init__(self, data, is_careless=False):
        self.is_risky = False
        """Whether a value was drawn that the sender may refuse."""
        self.has_time_of_day = False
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
            self.has_time_of_day |= shape is time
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

    def _named_tuple(self, shape):
        required = [each for each in shape.members if not each.default]
        optional = [each for each in shape.members if each.default]
        names = [each.name for each in (*required, *optional)]
        kind = namedtuple("Row", names, defaults=[self.value(each.shape) for each in optional])
        kind.__annotations__ = {each.name: self.of(each.shape) for each in shape.members}
        return kind

    def _class(self, shape):
        if shape.flavour == "named tuple":
            return self._named_tuple(shape)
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
        if shape.flavour == "post init":
            annotations["seed"] = dataclasses.InitVar[int]
            namespace |= {"seed": 0, "__post_init__": keep_seed}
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
        if self._is_careless and shape.flavour == "post init" and self._choice([0, 1]):
            self.is_risky, fields["seed"] = True, 7
        if self._is_careless and self._choice(range(8)) == 7:
            self.is_risky = True
            if is_dict:
                return fields | {"further": 1}
            if shape.flavour != "named tuple":  # That may arrive as its base class.
                kind = type("Subclass", (kind,), {})
        return getattr(kind, "model_construct", kind)(**fields)


def keep_seed(self, seed):
    self.seeds = [seed]


def portrait(value, path=(), is_in_job=True) -> Iterator[tuple]:
    """Yield each fact about a value: the type of each part, its text, and whether it is set."""
    yield path, "type", type(value).__name__
    if isinstance(value, pydantic.BaseModel) or dataclasses.is_dataclass(value):
        parts = vars(value).items()
        if is_in_job and isinstance(value, pydantic.BaseModel):
            yield from (((*path, e), "set", e in value.model_fields_set) for e in vars(value))
    elif hasattr(value, "_asdict"):
        parts = value._asdict().items()
    elif isinstance(value, dict | list | tuple):
        parts = value.items() if isinstance(value, dict) else enumerate(value)
    else:
        parts = ()
        yield path, "text", getattr(value, "get_secret_value", value.__str__)()
        if isinstance(value, time) or (is_in_job and isinstance(value, datetime)):
            yield path, "zone", getattr(value.tzinfo, "key", None)
    for step, part in parts:
        yield from portrait(part, (*path, step), is_in_job)


def facts(value, **options):
    return set(portrait(value, **options))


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
            may_lose_zone = carry is in_a_record and types.has_time_of_day
            assert types.is_risky or may_lose_zone, error  # noqa: PT017
            assert not isinstance(error, UnknownTask)  # noqa: PT017
            outcomes["refused"] += 1
        else:
            is_in_job = carry is in_a_job
            assert facts(arrived, is_in_job=is_in_job) == facts(value, is_in_job=is_in_job)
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
        yield "default" if is_optional else "added", shape._replace(members=(new, *shape.members))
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
