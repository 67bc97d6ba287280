"""A typed value arrives equal, or its serializer refuses it and names the field."""

import json
import math
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Set
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from http import HTTPMethod, HTTPStatus
from pathlib import Path, PurePath
from typing import Annotated, Any, Generic, Literal, NamedTuple, TypeVar
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pytest
from asyncpg.pgproto import pgproto
from freezegun.api import FakeDatetime
from pydantic import (
    AfterValidator,
    AliasChoices,
    AliasPath,
    AwareDatetime,
    BaseModel,
    BeforeValidator,
    Field,
    PlainSerializer,
    SecretStr,
    computed_field,
    create_model,
    field_validator,
    with_config,
)
from pydantic_core import core_schema

from minikafka.serializers import json_deserializer_for, json_serializer_for

T = TypeVar("T")
REPEATED_TIME = datetime(2030, 10, 27, 2, 30, tzinfo=ZoneInfo("Europe/Berlin"))


@dataclass
class Order:
    id: UUID
    total: Decimal


@dataclass
class GiftOrder(Order):
    greeting: str = "hello"


@dataclass(eq=False)
class WithoutEquality:
    day: date


@dataclass
class Unfinished:
    part: "Missing"  # noqa: F821


class Aliased(BaseModel):
    both: int = Field(alias="Both")
    reading: int = Field(validation_alias="Reading")


class AliasedOutput(BaseModel):
    writing: int = Field(serialization_alias="Writing")


class Strict(BaseModel, strict=True, extra="forbid"):
    id: UUID
    tags: frozenset[str] = frozenset("a")

    @computed_field
    def short(self) -> str:
        return self.id.hex[:4]


class Private(BaseModel):
    _note: str = ""


class Open(BaseModel, extra="allow"):
    pass


class Doubling(BaseModel):
    number: int

    @field_validator("number")
    @classmethod
    def double(cls, number):
        return 2 * number


@dataclass
class Ranked:
    rank: int
    order: Order = field(compare=False)


class Account(BaseModel):
    id: int
    password: SecretStr

    def __eq__(self, other):
        return self.id == other.id

    def __hash__(self):
        return self.id


class Unbounded(BaseModel, ser_json_inf_nan="constants"):
    x: float


class Page(BaseModel, Generic[T]):
    items: list[T] = []


class Form(dict):
    """Shows only the last value of each key, as a QueryDict does."""

    def __getitem__(self, key):
        return super().__getitem__(key)[-1]

    def items(self):
        return [(key, self[key]) for key in self]


class Moment(datetime):
    """Adds only methods, as the class of pendulum does."""


class Money(Decimal):
    def __init__(self, _):
        self.currency = "JPY"


class Slug(str):
    @classmethod
    def __get_pydantic_core_schema__(cls, *_):
        return core_schema.no_info_after_validator_function(cls, core_schema.str_schema())


def carried(kind, value):
    return json_deserializer_for(kind)(json_serializer_for(kind)(value))


def holder(kind):
    return dataclass(type("Holder", (), {"__annotations__": {"part": kind}, "part": field()}))


def test_a_record_is_plain_json():
    data = json_serializer_for(Order)(Order(UUID(int=7), Decimal("1.10")))
    assert json.loads(data) == {"id": str(UUID(int=7)), "total": "1.10"}


@pytest.mark.parametrize(
    "value",
    [Aliased(Both=1, Reading=2), AliasedOutput(writing=3), Strict(id=uuid4()), Private(), b"text"],
    ids=lambda value: type(value).__name__,
)
def test_aliases_and_strict_models_arrive_equal(value):
    assert carried(type(value), value) == value


def test_other_programs_see_the_aliases():
    assert b'"Both"' in json_serializer_for(Aliased)(Aliased(Both=1, Reading=2))


def test_a_dataclass_without_equality_is_compared_by_its_fields():
    assert carried(WithoutEquality, WithoutEquality(date.max)).day == date.max


def with_note():
    value = Private()
    value._note = "lost"
    return value


@pytest.mark.parametrize(
    ("kind", "value", "path"),
    [
        (SecretStr, SecretStr("hunter2"), ""),
        (list[Order], [GiftOrder(uuid4(), Decimal(1))], r"\[0\]"),
        (float, math.nan, ""),
        (float | None, math.inf, ""),
        (UUID | str, str(UUID(int=1)), ""),
        (dict[str, bytes], {"a": b"\xff"}, r"\['a'\]"),
        (Private, with_note(), r"\._note"),
        (Open, Open(day=date.max), r"\.day"),
        (set[datetime | UUID | str], {REPEATED_TIME, str(UUID(int=1))}, ""),
        (Doubling, Doubling(number=1), r"\.number"),
        (Order, Order(uuid4(), "hunter2"), r"\.total"),
        (Order, {"id": uuid4(), "total": 1}, ""),
        (date, datetime(2030, 1, 1), ""),
        (Any, (1, 2), ""),
        (Any, object(), ""),
        (Ranked, Ranked(1, GiftOrder(uuid4(), Decimal(1))), r"\.order"),
        (Account, Account(id=1, password="hunter2"), r"\.password"),
        (set[Account], {Account(id=1, password="hunter2")}, r"\.password"),
        (list[str | HTTPMethod], [HTTPMethod.GET], r"\[0\]"),
        (dict[str | HTTPMethod, int], {HTTPMethod.GET: 1}, ""),
        (Literal[HTTPMethod.GET] | str, "GET", ""),
        (str | Slug, Slug("a"), ""),
        (Decimal, Money(500), ""),
        (set[int], {1.0}, ""),
        (deque[int], [1], ""),
        (dict[str, list[str]], Form(item=["a", "b"]), ""),
        (Decimal, 0.5, ""),
        (BaseModel, Private(), ""),
        (Unbounded, Unbounded(x=math.inf), r"\.x"),
    ],
)
def test_a_value_that_would_change_is_refused_with_its_field(kind, value, path):
    kind = holder(kind)
    with pytest.raises(TypeError, match=rf"^value\.part{path} ") as raised:
        json_serializer_for(kind)(kind(value))
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("fold", [0, 1])
def test_a_time_in_the_repeated_hour_keeps_its_instant(fold):
    at = REPEATED_TIME.replace(fold=fold)
    model = create_model("Model", at=datetime, every=set[datetime], by=dict[datetime, int])
    kind = holder(model)
    arrived = carried(kind, kind(model(at=at, every={at}, by={at: 1}))).part
    times = [carried(datetime, at), arrived.at, *arrived.every, *arrived.by]
    assert [each.astimezone(UTC) for each in times] == [at.astimezone(UTC)] * 4


@pytest.mark.parametrize("kind", [datetime, Moment])
def test_a_time_that_would_lose_its_offset_is_refused(kind):
    in_utc = Annotated[datetime, AfterValidator(lambda time: time.astimezone(UTC))]
    with pytest.raises(TypeError, match="would not arrive equal"):
        carried(in_utc, kind(2030, 1, 31, tzinfo=REPEATED_TIME.tzinfo))


@pytest.mark.parametrize(
    ("kind", "value", "arrived"),
    [
        (float, 2, 2.0),
        (Decimal, 2, Decimal(2)),
        (dict[str, int], Counter("aa"), {"a": 2}),
        (dict[UUID, int], defaultdict(int, {UUID(int=1): 2}), {UUID(int=1): 2}),
        (Set[int], {1}, frozenset({1})),
        (Page[int], Page(items=[1]), Page[int](items=[1])),
        (datetime | date, date.max, date.max),
        (Decimal | float, 0.1, 0.1),
        (Iterable[date], [date.max], [date.max]),
        (UUID, pgproto.UUID(UUID(int=1).hex), UUID(int=1)),
        (datetime, Moment(2030, 1, 31), datetime(2030, 1, 31)),
        (datetime, FakeDatetime(2030, 1, 31), datetime(2030, 1, 31)),
        (PurePath, Path("a"), PurePath("a")),
        (bytes, bytearray(b"a"), b"a"),
        (str, HTTPMethod.GET, "GET"),
        (int | str, HTTPStatus.OK, 200),
        (dict[str, Any], {HTTPMethod.GET: HTTPStatus.OK}, {"GET": 200}),
        (HTTPMethod | None, "GET", HTTPMethod.GET),
        (bool, 1, True),
    ],
)
def test_an_equal_value_of_a_related_class_arrives_as_the_annotated_one(kind, value, arrived):
    kind = holder(kind)
    found = carried(kind, kind(value)).part
    assert (type(found), found) == (type(arrived), arrived)


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize(
    ("options", "key"),
    [
        ({"serialization_alias": "Count"}, "count"),
        ({"serialization_alias": "Count", "validation_alias": "N"}, "count"),
        ({"serialization_alias": "Count", "validation_alias": AliasPath("Count", 0)}, "count"),
        ({"serialization_alias": "Count", "validation_alias": AliasChoices("N", "Count")}, "Count"),
        ({"alias": "Count"}, "Count"),
    ],
)
def test_a_field_has_its_alias_only_if_the_type_reads_it(options, key, count):
    inner = create_model("Inner", count=(int, Field(1, **options)), id=(int, Field(0, alias="ID")))
    value = inner().model_copy(update={"count": count})
    data = json_serializer_for(list[inner])([value])
    assert json.loads(data) == [{key: count, "ID": 0}]


def test_a_class_that_reads_no_aliases_is_written_by_name():
    class Named(BaseModel, validate_by_alias=False):
        count: int = Field(1, alias="Count")

    assert json_serializer_for(Named)(Named()) == b'{"count":1}'


def test_a_record_has_all_fields_and_its_reader_ignores_unknown_ones():
    assert json_serializer_for(Page[int])(Page[int]()) == b'{"items":[]}'
    assert json_deserializer_for(Page[int])(b'{"items":[1],"new":2}').items == [1]


@pytest.mark.parametrize("text", ["1234.123456789012345678", "4.50", "1E+400", "1E-400", "9" * 40])
@pytest.mark.parametrize("is_strict", [False, True])
def test_a_decimal_gets_every_digit_of_a_number(text, is_strict):
    model = create_model("Model", __config__={"strict": is_strict}, amount=Decimal, weight=float)
    data = f'[{{"weight": 0.25, "amount": {text}}}]'.encode()
    [found] = json_deserializer_for(list[model])(data)
    assert (str(found.amount), found.weight) == (text, 0.25)


def test_numbers_that_differ_only_beyond_a_float_are_refused():
    with pytest.raises(ValueError, match=r"^value\[0\] .*too many digits"):
        json_deserializer_for(list[Decimal])(b"[0.1, 0.10000000000000000001]")


@pytest.mark.parametrize("kind", [date, datetime, AwareDatetime])
@pytest.mark.parametrize("text", ["20240101", "86400", "-86400", "0.0"])
def test_a_string_of_digits_is_not_a_time(kind, text):
    with pytest.raises(ValueError, match=r"^value\.part .*begin with a date"):
        json_deserializer_for(holder(kind))(json.dumps({"part": text}).encode())


def test_a_model_with_its_own_init_refuses_the_digits_that_it_would_lose():
    class Own(BaseModel, strict=True):
        amount: Decimal = Field(strict=False)

        def __init__(self, **fields):
            super().__init__(**fields)

    assert json_deserializer_for(Own)(b'{"amount": 4.5}').amount == Decimal("4.5")
    with pytest.raises(ValueError, match=r"^value\.amount .*too many digits"):
        json_deserializer_for(Own)(b'{"amount": 1234.123456789012345678}')


def test_a_model_that_keeps_the_values_of_enums_may_have_a_member_as_its_default():
    class Request(BaseModel, use_enum_values=True):
        method: HTTPMethod = HTTPMethod.GET
        id: int | str = 1

    assert repr(carried(Request, Request()).method) == "'GET'"


def test_the_configuration_of_a_model_applies_to_what_its_serializers_return():
    class Blob(BaseModel, ser_json_bytes="hex", val_json_bytes="hex"):
        data: Annotated[bytes, PlainSerializer(lambda data: data)]

    assert json_serializer_for(Blob)(Blob(data=b"\xff")) == b'{"data":"ff"}'


@pytest.mark.parametrize(
    "kind", [date, datetime, AwareDatetime, datetime | None, Annotated[date, BeforeValidator(abs)]]
)
@pytest.mark.parametrize("number", [0, 5_097_600_000, -86400.0])
def test_a_number_without_a_unit_is_not_a_time(kind, number):
    with pytest.raises(ValueError, match=r"^value\.part .*val_temporal_unit"):
        json_deserializer_for(holder(kind))(json.dumps({"part": number}).encode())


@pytest.mark.parametrize(
    ("unit", "number"), [("seconds", 5_097_600), ("milliseconds", 5_097_600_000)]
)
@pytest.mark.parametrize("born", [date(1970, 3, 1), datetime(1970, 3, 1, tzinfo=UTC)])
@pytest.mark.parametrize("spelling", [int, float])
def test_a_number_has_the_unit_that_its_class_sets(unit, number, born, spelling):
    config, data = {"val_temporal_unit": unit}, json.dumps({"part": spelling(number)}).encode()
    model = create_model("Person", __config__=config, part=type(born))
    for kind in model, with_config(config)(holder(type(born))):
        assert json_deserializer_for(kind)(data).part == born


def test_the_unit_of_a_model_does_not_apply_to_another_model_in_it():
    inner = create_model("Inner", at=datetime)
    outer = create_model("Outer", __config__={"val_temporal_unit": "milliseconds"}, part=inner)
    with pytest.raises(ValueError, match=r"^value\.part\.at .*val_temporal_unit"):
        json_deserializer_for(outer)(b'{"part": {"at": 5097600000}}')


type Instant = datetime
type Instants = list[Instant]


class Stamp(NamedTuple):
    at: datetime


@pytest.mark.parametrize("outer_unit", [{}, {"val_temporal_unit": "seconds"}])
@pytest.mark.parametrize("kind", [Instants, Stamp])
def test_a_type_that_a_model_uses_twice_has_the_unit_of_that_model(kind, outer_unit):
    def read(inner_unit):
        inner = create_model("Inner", __config__=inner_unit, first=kind, last=kind, other=Instant)
        outer = create_model("Outer", __config__=outer_unit, part=inner)
        part = {"first": [5_097_600_000], "last": [5_097_600_000], "other": "2030-01-31"}
        return json_deserializer_for(outer)(json.dumps({"part": part}).encode()).part

    assert read({"val_temporal_unit": "milliseconds"}).last[0] == datetime(1970, 3, 1, tzinfo=UTC)
    with pytest.raises(ValueError, match="val_temporal_unit"):
        read({})


def test_a_number_is_still_a_duration_or_the_number_of_a_union():
    found = json_deserializer_for(tuple[timedelta, datetime | int])(b"[90, 90]")
    assert found == (timedelta(seconds=90), 90)


@pytest.mark.parametrize("zone", ["Europe/Berlin", "UTC"])
def test_a_time_of_day_with_a_zone_is_refused(zone):
    with pytest.raises(TypeError, match=r"^value\[0\] .*does not carry the zone"):
        carried(list[time], [time(9, tzinfo=ZoneInfo(zone))])
    assert carried(list[time], [time(9), time(9, tzinfo=UTC)]) == [time(9), time(9, tzinfo=UTC)]


@pytest.mark.parametrize(
    ("data", "start"), [(b'[{"id": 7, "total": 1}]', r"value\[0\]\.id "), (b"\xff", "value ")]
)
def test_a_record_that_does_not_fit_is_a_value_error(data, start):
    with pytest.raises(ValueError, match=f"^{start}"):
        json_deserializer_for(list[Order])(data)


@pytest.mark.parametrize("function", [json_serializer_for, json_deserializer_for])
@pytest.mark.parametrize(("kind", "word"), [(memoryview, "memoryview"), (Unfinished, "Missing")])
def test_an_unusable_type_is_refused_at_once(function, kind, word):
    with pytest.raises(TypeError, match=word):
        function(kind)
