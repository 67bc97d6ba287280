"""A typed value arrives equal, or its serializer refuses it and names the field."""

import json
import math
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Annotated, Any
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import pytest
from pydantic import (
    AfterValidator,
    BaseModel,
    Field,
    SecretStr,
    computed_field,
    create_model,
    field_validator,
)

from minikafka.serializers import json_deserializer_for, json_serializer_for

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
    ],
)
def test_a_value_that_would_change_is_refused_with_its_field(kind, value, path):
    kind = holder(kind)
    with pytest.raises(TypeError, match=rf"^value\.part{path} ") as raised:
        json_serializer_for(kind)(kind(value))
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("fold", [0, 1])
def test_a_time_in_the_repeated_hour_keeps_its_instant(fold):
    time = REPEATED_TIME.replace(fold=fold)
    model = create_model("Model", at=datetime, every=set[datetime], by=dict[datetime, int])
    kind = holder(model)
    arrived = carried(kind, kind(model(at=time, every={time}, by={time: 1}))).part
    times = [carried(datetime, time), arrived.at, *arrived.every, *arrived.by]
    assert [each.astimezone(UTC) for each in times] == [time.astimezone(UTC)] * 4


def test_a_time_in_the_repeated_hour_may_arrive_in_another_zone():
    in_utc = Annotated[datetime, AfterValidator(lambda time: time.astimezone(UTC))]
    assert carried(in_utc, REPEATED_TIME) == datetime(2030, 10, 27, 0, 30, tzinfo=UTC)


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
