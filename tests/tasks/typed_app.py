"""Types of arguments of any shape, and a queue with a task for each, which a child can unpickle."""

import ast
import pickle
from dataclasses import dataclass, is_dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path
from typing import NamedTuple
from uuid import UUID

from pydantic import BaseModel

from minikafka.tasks import Queue, Reject, current_job


class Size(Enum):
    SMALL = 1
    LARGE = "large"


class Point(NamedTuple):
    day: date
    height: float


@dataclass(frozen=True)
class Line:
    price: Decimal
    size: Size


class Order(BaseModel):
    id: UUID
    at: datetime
    lines: list[Line]
    size: Size = Size.SMALL


HASHABLE = [UUID, date, datetime, time, timedelta, Decimal, Size, Line, Point, bytes]
ALL = [*HASHABLE, Order]


def kind_of(shape):
    """Return the type that a shape describes: an index in ALL, or a form with further shapes."""
    if isinstance(shape, int):
        return ALL[shape]
    form, first, second = shape[0], *map(kind_of, shape[1:])
    holder = type("Holder", (), {"__annotations__": {"first": first, "second": second}})
    return {
        "list": lambda: list[first],
        "tuple": lambda: tuple[first, second, str],
        "union": lambda: first | second | str | None,
        "dict": lambda: dict[str, first],
        "keys": lambda: dict[first, second],
        "set": lambda: set[first],
        "dataclass": lambda: dataclass(holder),
        "model": lambda: type("Model", (BaseModel,), {"__annotations__": holder.__annotations__}),
    }[form]()


class TypedQueue(Queue):
    """Defines each task at its first job, from the shape in its name."""

    def task_for(self, shape):
        def note(value):
            if current_job().metadata.get("rejects") and not Path(self.directory, "fixed").exists():
                raise Reject
            Path(self.directory, file_of(current_job())).write_bytes(pickle.dumps(received(value)))

        if (name := repr(shape)) not in self.tasks:
            note.__annotations__["value"] = kind_of(shape)
            self.task(name=name)(note)
        return self.tasks[name]

    def call(self, job):
        self.task_for(ast.literal_eval(job.task))
        return super().call(job)


def file_of(job):
    """Return the name of the file for a job's value; the id of a tick depends on the time."""
    return job.metadata.get("file", job.id)


def received(value):
    """Return what a task sees of a value: a job, unlike a record, also tells the unset fields."""
    return plain(value), getattr(value, "model_fields_set", None)


def plain(value):
    """Return the types and parts of a value, with its times as instants, for a comparison."""
    if isinstance(value, datetime) and value.tzinfo:
        return "instant", value.replace(tzinfo=None) - datetime.min - value.utcoffset()
    if isinstance(value, dict):
        parts = tuple(map(plain, value.items()))
    elif isinstance(value, list | tuple | set):
        parts = (frozenset if isinstance(value, set) else tuple)(map(plain, value))
    elif isinstance(value, BaseModel) or is_dataclass(value):
        parts = plain(vars(value))
    else:
        parts = value.name if isinstance(value, Enum) else value
    return type(value).__name__, parts
