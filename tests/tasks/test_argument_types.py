"""Which arguments a task converts, and what it says about those that it refuses."""

import functools
import json
import pickle
import subprocess
import sys
import typing
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Literal, NewType, NotRequired, TypedDict, TypeVar
from uuid import UUID

import pytest
import typing_extensions
from pydantic import BaseModel, SecretStr

from minikafka.tasks import Job, Queue, UnknownTask
from minikafka.tasks.annotations import is_plain, resolved

ID = UUID(int=7)
Json = typing.Union[int, list["Json"], dict[str, "Json"]]  # noqa: UP007
Tree = typing_extensions.TypeAliasType("Tree", "list[Tree] | int")
Ids = typing_extensions.TypeAliasType("Ids", list[UUID])


class Form(TypedDict):
    name: str
    parts: NotRequired[list["Form"]]


class Dated(typing_extensions.TypedDict):
    day: NotRequired[date]


class Colour(StrEnum):
    RED = "red"


@dataclass
class Order:
    id: UUID
    total: Decimal


class Login(BaseModel):
    password: SecretStr


class Row:
    """A class that pydantic does not know."""


def task_for(annotation):
    def echo(value):
        return value

    echo.__annotations__["value"] = annotation
    return Queue("typed").task(echo)


def result_of(task, *args, **kwargs):
    return task.queue.call(Job.parse(task.job(*args, **kwargs).envelope))


PLAIN = [
    *(None, int, Any, object, list, dict, "int | None", Form, Json, Tree),
    *(Sequence[float], Mapping[str, Any], dict[Any, Any], dict[Literal["a"], int], Literal[1, "a"]),
    *(Annotated[int, "positive"], NewType("UserId", int), TypeVar("T"), dict[TypeVar("K"), int]),
]
TYPED = [
    *(UUID, bytes, set[int], tuple[int, int], dict[int, str], list[Order] | None, Colour, Dated),
    *(Literal[Colour.RED], Annotated[date, ""], NewType("Key", UUID), TypeVar("D", bound=date)),
    Ids,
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
    ],
)
def test_plain_json_arrives_converted_unless_it_has_the_type(annotation, value, arrived):
    task = task_for(annotation)
    assert result_of(task, value) == result_of(task, value=value) == arrived


def test_a_worker_whose_annotation_has_lost_the_plain_type_converts_the_argument():
    assert task_for(UUID).queue.call(task_for(UUID | str).job(str(ID))) == ID


def test_the_metadata_of_another_job_does_not_prevent_a_conversion():
    task = task_for(UUID | str)
    assert result_of(task.using(metadata=task.job(str(ID)).metadata), ID) == ID


@pytest.mark.parametrize(
    ("annotation", "value", "path"),
    [
        (UUID, "seven", ""),
        (Order, {"id": str(ID)}, ".total"),
        (list[Login], [Login(password="hunter2")], r"\[0\].password"),
        (Dated, {"day": date.min, "more": 1}, ""),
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
