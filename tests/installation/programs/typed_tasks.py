"""A program whose tasks have typed arguments; see test_types.py."""

from dataclasses import dataclass
from datetime import timedelta
from decimal import Decimal
from typing import assert_type
from uuid import UUID, uuid4

from minikafka.tasks import Job, Queue, QueueLength


@dataclass
class Order:
    id: UUID
    total: Decimal


mail = Queue("mail")
order = Order(uuid4(), Decimal(5))


@mail.task
def confirm(order: Order) -> None: ...


@mail.task(timeout_s=timedelta(minutes=5))
async def cancel(order_id: UUID, *, reasons: set[str]) -> None: ...


assert_type(confirm.enqueue(order), Job)
assert_type(mail.length(), QueueLength)
mail.enqueue_many([confirm.job(order), cancel.job(order.id, reasons={"late"})])
confirm.enqueue(order.id)  # wrong
confirm.job({"id": order.id})  # wrong
confirm.using(run_after=timedelta(days=1)).enqueue(None)  # wrong


async def send() -> None:
    assert_type(await cancel.aenqueue(order.id, reasons={"late"}), Job)
    await cancel.aenqueue(str(order.id), reasons={"late"})  # wrong
    await cancel.aenqueue(order.id, reasons=["late"])  # wrong
