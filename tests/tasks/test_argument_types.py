"""Which arguments a task converts, and what it says about those that it refuses."""

import functools
import json
import pickle
import subprocess
import sys
import typing
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Any, Literal, NewType, NotRequired, TypedDict, TypeVar
from uuid import UUID

import pytest
import typing_extensions
from pydantic import (
    AliasChoices,
    BaseModel,
    BeforeValidator,
    Field,
    OnErrorOmit,
    SecretStr,
    ValidationError,
    WrapValidator,
    create_model,
)
from pydantic_core import PydanticUseDefault

from minikafka.tasks import Job, Queue, UnknownTask
from minikafka.tasks.hooks import hook_arguments, hook_jobs
from minikafka.tasks.job import MAX_ENVELOPE_BYTES, repeated
from minikafka.typed_values.annotations import is_plain, resolved

from .typed_tasks import Patch, foreign_job, result_of

ID = UUID(int=7)
Json = typing.Union[int, list["Json"], dict[str, "Json"]]  # noqa: UP007
Tree = typing_extensions.TypeAliasType("Tree", "list[Tree] | int")
Ids = typing_extensions.TypeAliasType("Ids", list[UUID])


class Form(TypedDict):
    name: str
    parts: NotRequired[list["Form"]]


class Dated(typing_extensions.TypedDict):
    day: NotRequired[date]


class Days(typing_extensions.TypedDict, extra_items=date):
    name: str


class Counts(typing_extensions.TypedDict, extra_items=int):
    name: str


class Colour(StrEnum):
    RED = "red"


@dataclass
class Order:
    id: UUID
    total: Decimal


class Login(BaseModel):
    password: SecretStr


class OwnInit(BaseModel):
    number: int

    def __init__(self, **fields):
        super().__init__(**{"number": 7} | fields)


@dataclass
class Coded:
    code: Decimal | str
    day: datetime | date


@dataclass
class Derived:
    side: int
    area: int = field(init=False)

    def __post_init__(self):
        self.area = self.side**2


class Row:
    """A class that pydantic does not know."""


def task_for(annotation):
    """Return a task of this module, so that an annotation can use its names."""

    def echo(value):
        return value

    echo.__annotations__["value"] = annotation
    return Queue("typed").task(echo)


PLAIN = [
    *(None, int, Any, object, list, dict, "int | None", Form, Json, Tree, Counts),
    *(Sequence[float], Mapping[str, Any], dict[Any, Any], dict[Literal["a"], int], Literal[1, "a"]),
    *(Annotated[int, "positive"], NewType("UserId", int), TypeVar("T"), dict[TypeVar("K"), int]),
]
TYPED = [
    *(UUID, bytes, set[int], tuple[int, int], dict[int, str], list[Order] | None, Colour, Dated),
    *(Literal[Colour.RED], Annotated[date, ""], NewType("Key", UUID), TypeVar("D", bound=date)),
    *(Ids, Days),
]


@pytest.mark.parametrize("annotation", PLAIN + TYPED, ids=str)
def test_only_a_type_that_json_lacks_needs_a_conversion(annotation):
    assert is_plain(resolved(annotation, globals(), {})) == (annotation in PLAIN)


@pytest.mark.parametrize(
    ("annotation", "value"), [(int, "7"), (Form, {"more": 1}), (Row, 7), ("Undefined", "7")]
)
def test_an_argument_without_a_conversion_is_not_validated(annotation, value):
    assert result_of(task_for(annotation), value) == value


@pytest.mark.parametrize(
    ("annotation", "reason"),
    [
        ("Undefined", "'Undefined' is not defined"),
        (Row, "pydantic cannot"),
        (dict, "only types of"),
    ],
)
def test_the_error_says_why_an_annotation_was_of_no_use(annotation, reason):
    with pytest.raises(TypeError, match=f"argument value is of type UUID.*{reason}"):
        task_for(annotation).job(ID)


def test_a_job_has_plain_json_and_its_task_converts_it():
    task, order = task_for(Order), Order(ID, Decimal("1.10"))
    job = task.job(order)
    assert job.args == json.loads(job.envelope)["args"] == [{"id": str(ID), "total": "1.10"}]
    assert (task.arguments_of(job), job.metadata) == (([order], {}), {})


def test_each_kind_of_parameter_is_converted():
    @Queue("typed").task
    def echo(a: UUID, /, b: int, *c: date, d: Decimal, e: UUID = None, **f: Colour):  # noqa: RUF013
        return a, b, c, d, e, f["a"].name

    found = result_of(echo, ID, "7", date.min, date.max, d=Decimal(1), e=None, a=Colour.RED)
    assert found == (ID, "7", (date.min, date.max), Decimal(1), None, "RED")


@pytest.mark.parametrize(
    ("annotation", "value", "arrived"),
    [
        (UUID, str(ID), ID),
        (Order, {"id": str(ID), "total": 2}, Order(ID, Decimal(2))),
        (set[int], [1, 1], {1}),
        (tuple[int, int], (1, 2), (1, 2)),
        (Sequence[UUID], (ID,), [ID]),
        (UUID | str, str(ID), str(ID)),
        (UUID | str, ID, ID),
        (list[Decimal | str], ["007"], ["007"]),
        (tuple[Decimal | str], ("007",), ("007",)),
        (Colour | str, "red", "red"),
        (str | Colour | None, Colour.RED, Colour.RED),
        (str | Path, Path("a"), Path("a")),
        (Annotated[Decimal, BeforeValidator(Decimal)], 7, Decimal(7)),
        (Iterable[UUID], [ID], [ID]),
        (Iterable[UUID], (str(ID),), [ID]),
        (Derived, Derived(2), Derived(2)),
        (UUID | str, Colour.RED, "red"),
        (Patch | dict, {"name": "Ada"}, {"name": "Ada"}),
        (Patch | dict[str, int], {"name": "Ada"}, Patch(name="Ada")),
    ],
)
def test_plain_json_arrives_converted_unless_it_has_the_type(annotation, value, arrived):
    task = task_for(annotation)
    for found in result_of(task, value), result_of(task, value=value):
        assert (type(found), found) == (type(arrived), arrived)


@pytest.mark.parametrize("origin", ["", f"typed:{__name__}"])
@pytest.mark.parametrize(
    ("annotation", "value", "arrived"),
    [
        (Decimal | str, "007", "007"),
        (Path | str, "https://example.invalid/a", "https://example.invalid/a"),
        (datetime | str, "20240101", "20240101"),
        (list[UUID] | list[str], [ID.hex], [ID.hex]),
        (Coded, {"code": "007", "day": "2030-01-31"}, Coded("007", date(2030, 1, 31))),
        (UUID, str(ID), ID),
        (tuple[list[Decimal] | list[int] | list[str]], [["007"]], (["007"],)),
        (tuple[Patch | dict[str, Any]], [{"name": "Ada"}], ({"name": "Ada"},)),
        (tuple[Decimal | float], [2**53 + 1], (2**53 + 1,)),
    ],
)
def test_so_does_that_of_a_sender_without_the_task(annotation, value, arrived, origin):
    job = Job.create("echo", [value], origin=origin)
    assert task_for(annotation).queue.call(Job.parse(job.envelope)) == arrived


def test_a_decimal_gets_every_digit_from_another_language():
    text = "1234.123456789012345678"
    assert str(task_for(Decimal).queue.call(foreign_job(text))) == text


def test_a_validator_that_changes_its_input_runs_on_a_copy():
    def without_header(rows):
        del rows[0]
        return rows

    task = task_for(Annotated[list[UUID], BeforeValidator(without_header)])
    assert result_of(task, ["id", str(ID)]) == [ID]


def test_a_string_of_digits_is_not_a_time():
    task = task_for(datetime)
    with pytest.raises(TypeError, match="begin with a date"):
        task.job("20240101")
    with pytest.raises(UnknownTask, match="begin with a date"):
        task.arguments_of(foreign_job('"20240101"'))


def test_a_job_of_0_12_keeps_its_meaning():
    task = task_for(UUID | str)
    job = functools.partial(foreign_job, f'"{ID}"', origin=task.origin)
    assert task.queue.call(job()) == ID
    assert task.queue.call(job(metadata={"minikafka-unconverted": [0]})) == str(ID)


def test_a_string_in_a_union_needs_no_metadata():
    assert task_for(UUID | str).job(str(ID)).metadata == {}
    name = "caf\udce9.txt"  # Pydantic has no JSON for the name of a file that is not UTF-8.
    assert result_of(task_for(Path | str), name) == name


def test_a_number_in_a_job_is_still_a_timestamp():
    task, day = task_for(datetime), datetime(1970, 1, 2, tzinfo=UTC)
    assert result_of(task, 86400) == task.queue.call(foreign_job(86400)) == day


def test_an_argument_beside_a_converted_one_is_still_checked():
    @Queue("typed").task
    def echo(key: UUID, counts): ...

    with pytest.raises(TypeError, match="argument counts has the key 1"):
        echo.job(key=ID, counts={1: 2})


def test_a_job_without_room_for_its_origin_keeps_the_note():
    task = task_for(Patch)
    room = MAX_ENVELOPE_BYTES - len(task.job(Patch(name="")).envelope)
    job = Job.parse(task.job(Patch(name="x" * (room + 10))).envelope)
    assert (job.origin, task.queue.call(job).model_fields_set) == ("", {"name"})


def test_schedules_that_differ_in_their_unset_fields_are_not_the_same():
    task = task_for(Patch)
    task.schedule(cron="@daily", args=[Patch(email=None)])
    with pytest.raises(ValueError, match="schedule"):
        task.schedule(cron="@daily", args=[Patch()])


@pytest.mark.parametrize("note", [7, {"converted": 0}, {"converted": [0], "unset": {"0": {"": 1}}}])
def test_a_damaged_note_has_no_effect(note):
    assert task_for(Patch).queue.call(foreign_job('{"name": "a"}', typed=note)).name == "a"


@pytest.mark.parametrize("kind", [Patch, Order, Dated, OwnInit])
def test_only_a_job_with_a_note_waits_for_a_field(kind):
    task = task_for(list[kind])
    known = {"id": str(ID), "total": 1} if kind is Order else {}
    job = functools.partial(foreign_job, json.dumps([known | {"new": 1}]))
    assert task.arguments_of(job()) == task.arguments_of(job(origin=task.origin))
    for note in {"converted": [0]}, {"converted": []}:
        with pytest.raises(UnknownTask, match=r"value\[0\]\.new would be lost"):
            task.arguments_of(job(typed=note))


def or_none(value, handler):
    try:
        return handler(value)
    except ValidationError:
        return None


def or_default(value, handler):
    if (found := or_none(value, handler)) is None:
        raise PydanticUseDefault
    return found


@pytest.mark.parametrize(
    "kind",
    [
        OnErrorOmit[Patch],
        Annotated[Patch, WrapValidator(or_none)],
        Annotated[Patch, WrapValidator(or_default), Field(default=None)],
    ],
)
def test_a_type_that_forgives_errors_does_not_hide_a_new_field(kind):
    with pytest.raises(UnknownTask, match=r"value\[0\]\.new would be lost"):
        task_for(list[kind]).arguments_of(foreign_job('[{"new": 1}]', typed={"converted": [0]}))


def test_a_validator_may_still_forgive_a_wrong_value_or_repair_an_old_key():
    def renaming(value, handler):
        return or_none(value, handler) or handler({"name": value["title"]})

    assert result_of(task_for(Annotated[Patch, WrapValidator(or_none)]), {"name": 1}) is None
    assert (
        result_of(task_for(Annotated[Patch, WrapValidator(renaming)]), {"title": "a"}).name == "a"
    )


@pytest.mark.parametrize("extra", ["ignore", "allow"])
def test_a_class_that_sets_extra_keeps_its_choice_but_not_for_its_parts(extra):
    task = task_for(create_model("Outer", __config__={"extra": extra}, part=Patch))
    found = result_of(task, {"part": {}, "new": 1})
    assert getattr(found, "new", None) == (1 if extra == "allow" else None)
    with pytest.raises(TypeError, match=r"value\.part\.new would be lost"):
        task.job({"part": {"new": 1}})


def test_a_model_with_its_own_init_gets_what_that_supplies():
    assert result_of(task_for(OwnInit), {}).number == 7


def test_an_unset_field_arrives_unset_with_the_value_of_the_sender():
    sent = create_model("Patch", name=(str, ""), tags=(list[str], []), size=(int, 1))(name="Ada")
    sent.tags.append("new")
    worker = task_for(create_model("Patch", name=(str, ""), tags=(list[str], []), size=(int, 2)))
    found = worker.queue.call(Job.parse(task_for(type(sent)).job(sent).envelope))
    assert (dict(found), found.model_fields_set) == (dict(sent), {"name"})


def test_a_renamed_field_that_still_reads_its_old_name_stays_unset():
    mail = Field(None, validation_alias=AliasChoices("mail", "email"))
    renamed = create_model("Patch", name=(str, ""), mail=(str | None, mail))
    found = task_for(renamed).queue.call(task_for(Patch).job(Patch(name="Ada")))
    assert found.model_dump(exclude_unset=True) == {"name": "Ada"}


@pytest.mark.parametrize("last", [Patch(name="z"), Patch(), Patch(name="z", email=None), None])
def test_each_model_of_a_list_keeps_its_unset_fields(last):
    sent = [Patch(name="a"), Patch(name="b"), last]
    found = result_of(task_for(dict[str, list[Patch | None]]), {"": sent})[""]
    assert [e and e.model_fields_set for e in found] == [e and e.model_fields_set for e in sent]


def test_the_note_does_not_grow_with_a_list_of_similar_models():
    task = task_for(list[Patch])
    assert task.job([Patch(name="a")] * 100).typed == task.job([Patch(name="b")]).typed


def test_each_model_of_a_set_keeps_its_unset_fields():
    sent = {Patch(name=str(n), **({"email": None} if n % 3 else {})) for n in range(40)}
    found = result_of(task_for(frozenset[Patch]), sent)
    assert {each.name: each.model_fields_set for each in found} == {
        each.name: each.model_fields_set for each in sent
    }


def test_an_unset_field_stays_with_its_model_if_a_neighbour_changes_its_class():
    kind = create_model("Part", __config__={"frozen": True}, size=(float, 0), name=str)
    found = result_of(task_for(set[kind]), {kind(name="b"), kind(size=0, name="a")})
    assert {each.name: "size" in each.model_fields_set for each in found} == {"a": True, "b": False}
    found = result_of(task_for(dict[str, Patch]), {Colour.RED: Patch(name="Ada")})
    assert found["red"].model_fields_set == {"name"}


def test_a_hook_gets_every_digit_from_another_language():
    numbers = "[1234.123456789012345678, 4.50, 1E+400]"
    sent = foreign_job(f'{numbers}], "kwargs": {{"more": {numbers}}}, "other": [1')
    letter = SimpleNamespace(value=sent.envelope, error="", original_partition=0, original_offset=0)
    [hook_job] = hook_jobs(letter, ["echo.on_dead"])
    dead, _ = hook_arguments(Job.parse(hook_job.envelope))

    @Queue("typed").task
    def echo(value: list[Decimal], more: list[Decimal]): ...

    [value], keywords = echo.arguments_of(dead)
    assert [*map(str, value)] == [*map(str, keywords["more"])] == numbers[1:-1].split(", ")


def test_a_hook_and_a_tick_keep_the_note():
    task = task_for(Patch)
    task.schedule(cron="@daily", args=[Patch(name="Ada")])
    tick = repeated(task.queue._schedules["echo"].model, "id", datetime.now(UTC))
    letter = SimpleNamespace(value=tick.envelope, error="", original_partition=0, original_offset=0)
    [hook_job] = hook_jobs(letter, ["echo.on_dead"])
    dead, _ = hook_arguments(Job.parse(hook_job.envelope))
    assert dead.envelope == tick.envelope
    assert task.arguments_of(dead)[0][0].model_fields_set == {"name"}


def test_a_worker_whose_annotation_has_lost_the_plain_type_converts_the_argument():
    assert task_for(UUID).queue.call(task_for(UUID | str).job(str(ID))) == ID


def test_the_metadata_of_another_job_does_not_prevent_a_conversion():
    task = task_for(UUID | str)
    assert result_of(task.using(metadata={"minikafka-unconverted": [0]}), ID) == ID


@pytest.mark.parametrize(
    ("annotation", "value", "path"),
    [
        (UUID, "seven", ""),
        (Order, {"id": str(ID)}, ".total"),
        (list[Login], [Login(password="hunter2")], r"\[0\].password"),
        (Dated, {"day": date.min, "more": 1}, ""),
        (Dated, {"day": "2030-01-31", "more": 1}, ".more"),
        (list[Colour | str], [Colour.RED], r"\[0\]"),
        (BaseModel, Patch(), ""),
        (BaseModel, {}, ""),
    ],
)
def test_a_refusal_names_the_field(annotation, value, path):
    with pytest.raises(TypeError, match=rf"^echo\(\): argument value{path} "):
        task_for(annotation).job(value)


def test_a_job_that_does_not_fit_the_type_waits_for_another_worker():
    with pytest.raises(UnknownTask, match=r"argument value\.id does not fit"):
        task_for(Order).queue.call(Job.create("echo", [{"id": 7, "total": 1}]))


def test_a_class_may_be_defined_after_its_task_and_its_schedule(monkeypatch):
    task = task_for("list[Later]")
    task.schedule(cron="@daily", args=[[]])
    monkeypatch.setitem(globals(), "Later", Order)
    assert result_of(task, [Order(ID, Decimal(1))]) == [Order(ID, Decimal(1))]


def test_a_schedule_may_be_declared_while_the_module_of_a_class_is_being_imported():
    models = SimpleNamespace()

    @Queue("typed").task
    def ship(order: models.Order | None = None):
        return order

    ship.schedule(cron="@daily")
    models.Order = Order
    job = Job.create("ship", [{"id": str(ID), "total": 1}])
    assert ship.queue.call(job) == Order(ID, Decimal(1))


@pytest.mark.parametrize("annotation", ["OnlyForTypeCheckers", "typing.Missing", Row])
def test_a_converted_argument_waits_for_a_worker_that_can_use_its_annotation(annotation):
    sender, worker = task_for(Decimal | str), task_for(annotation)
    assert worker.queue.call(sender.job("plain")) == "plain"
    with pytest.raises(UnknownTask, match=r"argument value cannot be converted.*not usable"):
        worker.queue.call(sender.job(Decimal("1.50")))
    with pytest.raises(UnknownTask, match="argument value cannot be converted"):
        worker.queue.call(sender.job(value=Decimal("1.50")))
    assert task_for(str).queue.call(sender.job(Decimal("1.50"))) == "1.50"


def test_an_unusable_annotation_holds_up_only_the_jobs_that_need_it():
    def task_with(annotation):
        def pay(tip, day: date):
            return tip, day

        pay.__annotations__ |= {"tip": annotation}
        return Queue("typed").task(pay)

    sender, worker = task_with(Decimal | str), task_with("OnlyForTypeCheckers")
    day = date(2030, 1, 2)
    assert worker.queue.call(sender.job("none", day)) == ("none", day)
    with pytest.raises(UnknownTask, match="argument tip cannot be converted"):
        worker.queue.call(sender.job(Decimal("1.50"), day))


def test_a_plain_annotation_accepts_a_converted_argument_beside_an_unusable_one():
    def task_with(annotation):
        def pay(total, customer=None):
            return total

        pay.__annotations__ = {"total": annotation, "customer": "OnlyForTypeCheckers"}
        return Queue("typed").task(pay)

    assert task_with(str).queue.call(task_with(Decimal).job(Decimal("1.50"))) == "1.50"


def test_a_schedule_does_not_settle_that_a_task_needs_no_conversion(monkeypatch):
    monkeypatch.setitem(globals(), "Placeholder", dict)

    def ship(order=None):
        return order

    ship.__annotations__["order"] = "Placeholder | None"
    ship = Queue("typed").task(ship)
    ship.schedule(cron="@daily")
    monkeypatch.setitem(globals(), "Placeholder", Order)
    assert result_of(ship, Order(ID, Decimal(1))) == Order(ID, Decimal(1))


def find(connection: date, key: UUID):
    return key


class Finder:
    def __call__(self, key: "UUID"):
        return key


@pytest.mark.parametrize(
    "function", [functools.partial(find, None), functools.cache(Finder().__call__), Finder()]
)
def test_the_annotations_of_any_callable_apply(function):
    task = Queue("typed").task(name="find")(function)
    assert result_of(task, ID) == ID


def test_a_task_that_is_pickled_by_value_still_converts():
    task = Queue("typed").task(name="find")(Finder())
    task.job(ID)
    assert result_of(pickle.loads(pickle.dumps(task)), ID) == ID  # noqa: S301


def test_only_keywords_are_converted_if_a_decorator_supplies_an_argument():
    supplied = functools.wraps(find)(lambda *args, **kwargs: find(None, *args, **kwargs))
    task = Queue("typed").task(supplied)
    assert (result_of(task, key=ID), result_of(task, str(ID))) == (ID, str(ID))
    with pytest.raises(TypeError, match=r"argument 1 .*as a keyword"):
        task.job(ID)


def decorated(function, *supplied):
    wrapper = functools.wraps(function)(lambda *args, **more: function(*supplied, *args, **more))
    return Queue("typed").task(name="remind")(wrapper)


def remind(database, day: date, attempt: int = 1):
    return day, attempt


def remind_often(database, day: date, *attempts: int):
    return day, attempts


@pytest.mark.parametrize("function", [remind, remind_often])
def test_plain_json_needs_a_keyword_where_a_decorator_may_move_it(function):
    task = decorated(function, "database")
    with pytest.raises(TypeError, match=r"argument 2 .*as a keyword"):
        task.job("2030-01-31", 0)
    with pytest.raises(UnknownTask, match="as a keyword"):
        task.arguments_of(Job.create("remind", ["2030-01-31", 0]))


def test_a_decorator_that_supplies_nothing_keeps_working():
    task, day = decorated(remind), date(2030, 1, 31)
    assert result_of(task, "database", day) == result_of(task, "", day=str(day)) == (day, 1)
    assert result_of(task, "", str(day), 2) == result_of(task, "", str(day), attempt=2) == (day, 2)


def test_without_a_decorator_a_call_may_leave_parameters_open():
    assert result_of(Queue("typed").task(remind), "", "2030-01-31") == (date(2030, 1, 31), 1)


def test_a_new_default_behind_a_decorator_does_not_stop_a_waiting_job():
    def earlier(database, day: date): ...

    job = decorated(earlier).job("database", "2030-01-31")
    assert decorated(remind).queue.call(job) == (date(2030, 1, 31), 1)


PLAIN_PROGRAM = """
import sys, typing
import minikafka.serializers
from minikafka.tasks import Queue
from minikafka.testing import Broker, Queues

class Form(typing.TypedDict):
    name: str

@Queue("plain").task
def note(number: int, form: Form | None, unknown: "Undefined", other): ...

with Broker(environment={"PYTHONPATH": sys.argv[1]}) as broker, Queues(broker) as queues:
    note.enqueue(1, {"name": "a"}, 2, 3)
    assert queues.run(note.queue).done == 1
assert not [name for name in sys.modules if "pydantic" in name]
"""


@pytest.mark.slow
def test_neither_plain_tasks_nor_a_node_import_pydantic(tmp_path: Path):
    for name in "pydantic", "pydantic_core":
        (tmp_path / f"{name}.py").write_text("import os; os.abort()")
    subprocess.run([sys.executable, "-P", "-c", PLAIN_PROGRAM, tmp_path], check=True)
