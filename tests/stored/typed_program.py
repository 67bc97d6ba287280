"""An application with typed tasks that runs with this version and with earlier ones.

    python typed_program.py send QUEUE SENDER
    python typed_program.py work QUEUE

Each job fails once, and then becomes a dead letter. The worker prints the repr of the argument
as each attempt and the hook get it, and the sender that of the value that it has passed.
"""

import json
import os
import sys
from dataclasses import dataclass
from datetime import datetime, time, timedelta, timezone
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

from pydantic import BaseModel, Field

from minikafka.tasks import Queue, QueueWorker, current_attempt, current_job

State = StrEnum("State", ["paid"])


@dataclass
class Line:
    price: Decimal
    tags: set[str]


class Order(BaseModel):
    id: UUID = Field(alias="orderId")
    count: int = Field(1, serialization_alias="itemCount")
    lines: list[Line]
    at: datetime


class Patch(BaseModel):
    name: str | None = None
    email: str | None = None


class Bill(NamedTuple):
    total: Decimal
    tip: Decimal = Decimal(0)


BERLIN = ZoneInfo("Europe/Berlin")
ID, SEOUL = UUID(int=7), timezone(timedelta(hours=9))
LINES = [Line(Decimal("4.50"), {"ripe"})]
CASES = {
    "model": (
        Order,
        Order(orderId=ID, count=2, lines=LINES, at=datetime(2030, 1, 1, tzinfo=SEOUL)),
    ),
    "uuid": (UUID | str, ID),
    "like-a-uuid": (UUID | str, str(ID)),
    "like-a-number": (list[Decimal | str], ["007"]),
    "like-a-path": (Path | str, "https://example.invalid/a"),
    "keys": (dict[int, Decimal], {7: Decimal("0.10")}),
    "member": (str | State, State.paid),
    "patch": (Patch, Patch(name="Ada")),
    "named-tuple": (list[Bill], [Bill(Decimal(50), Decimal(5))]),
    "zone": (datetime, datetime(2030, 3, 27, 9, tzinfo=BERLIN)),
    "time-of-day": (time, time(9, tzinfo=BERLIN)),
}
queue = Queue(sys.argv[2], partitions=1, max_attempts=2, retry_backoff_s=0.1)


def report(sender, case, step, value):
    text = (
        value.model_dump_json(exclude_unset=True) if isinstance(value, BaseModel) else repr(value)
    )
    os.write(1, json.dumps([sender, case, step, text]).encode() + b"\n")


def define(case, kind):
    def fail(value):
        report(current_job().metadata["sender"], case, f"attempt {current_attempt()}", value)
        raise LookupError(case)

    def hook(job, error):
        report(job.metadata["sender"], case, "hook", task.arguments_of(job)[0][0])

    fail.__annotations__["value"] = kind
    task = queue.task(name=case)(fail)
    task.on_dead(hook)


for name, (annotation, _) in CASES.items():
    define(name, annotation)

if __name__ == "__main__":
    if sys.argv[1] == "work":
        QueueWorker(queue).run_forever()
    for name, (_, argument) in CASES.items():
        queue.tasks[name].using(metadata={"sender": sys.argv[3]}).enqueue(argument)
        report(sys.argv[3], name, "sent", argument)
