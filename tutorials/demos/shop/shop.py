"""A shop that commits each order together with its job; workers charge it and mail a receipt.

Other teams follow the orders in the topic `orders`, which gets an event for each change of state.

Set DATABASE_URL and PAYMENTS_URL, start a broker, and then run:

    python shop.py                  # creates the tables
    uvicorn shop:app
    minikafka worker shop:billing shop:mail
"""

import asyncio
import os
from contextlib import asynccontextmanager
from dataclasses import dataclass
from decimal import Decimal

import httpx
from fastapi import FastAPI, HTTPException
from sqlalchemy import String, func, select
from sqlalchemy.exc import IntegrityError
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column

from minikafka.serializers import json_serializer_for
from minikafka.tasks import Postpone, Queue, current_job
from minikafka.tasks.sqlalchemy import Outbox

MAX_CENTS = 100_000

engine = create_async_engine(os.environ["DATABASE_URL"], pool_pre_ping=True)
Session = async_sessionmaker(engine)
payments: httpx.AsyncClient


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"

    number: Mapped[int] = mapped_column(primary_key=True, autoincrement=False)
    cents: Mapped[int]
    state: Mapped[str] = mapped_column(String(20))


@dataclass
class OrderEvent:
    number: int
    cents: int
    state: str


@dataclass
class Receipt:
    number: int
    total: Decimal


serialize_event = json_serializer_for(OrderEvent)


@asynccontextmanager
async def lifespan():
    global payments
    async with httpx.AsyncClient(base_url=os.environ["PAYMENTS_URL"]) as payments:
        yield
    await engine.dispose()


outbox = Outbox(engine, Base.metadata)
billing = Queue("billing", outbox=outbox, lifespan=lifespan)
mail = Queue("mail", outbox=outbox, lifespan=lifespan)
app = FastAPI(lifespan=lambda app: lifespan())


async def set_state(session: AsyncSession, order: Order, state: str):
    """The events of one order have the same key, so they arrive in order."""
    order.state = state
    event = serialize_event(OrderEvent(order.number, order.cents, state))
    await outbox.apublish(session, "orders", event, key=b"%d" % order.number)


@app.put("/orders/{number}", status_code=202)
async def accept(number: int, cents: int):
    """The order and its job are committed together, also while the broker is down."""
    try:
        async with Session.begin() as session:
            session.add(order := Order(number=number, cents=cents))
            await set_state(session, order, "accepted")
            await charge.using(session=session).aenqueue(number)
            if cents > MAX_CENTS:
                raise HTTPException(402, "over the limit")  # This rolls job and event back too.
    except IntegrityError:
        raise HTTPException(409, "the order exists") from None


@app.get("/orders/{number}")
async def status(number: int):
    """The customer's page polls this, until the order is confirmed."""
    async with Session() as session:
        if (order := await session.get(Order, number)) is None:
            raise HTTPException(404, "no such order")
        return {"state": order.state}


@billing.task
async def charge(number: int):
    """A job may run twice, so the payment service has to ignore a repeated number."""
    async with Session.begin() as session:
        order = await session.get(Order, number, with_for_update={"skip_locked": True})
        if order is None:
            raise Postpone  # Not twice at once: another job has locked this order.
        if order.state == "accepted":
            reply = await payments.put(f"/charges/{number}", json={"cents": order.cents})
            reply.raise_for_status()  # An exception causes a retry.
            await set_state(session, order, "charged")
            receipt = Receipt(number, Decimal(order.cents) / 100)
            await confirm.using(session=session).aenqueue(receipt)


@mail.task
async def confirm(receipt: Receipt):
    async with Session.begin() as session:
        order = await session.get_one(Order, receipt.number, with_for_update=True)
        if order.state == "charged":
            print(f"Receipt for order {receipt.number}: {receipt.total:.2f} EUR")
            await set_state(session, order, "confirmed")


@mail.task
async def report():
    async with Session() as session:
        cents = await session.scalar(select(func.sum(Order.cents)).filter_by(state="confirmed"))
    print(f"Report of {current_job().run_after:%Y-%m-%d}: {(cents or 0) / 100:.2f} EUR so far")


report.schedule(cron="0 3 * * *", timezone="Europe/Berlin")


async def create_tables():
    async with engine.begin() as connection:
        await connection.run_sync(Base.metadata.create_all)
    await engine.dispose()


if __name__ == "__main__":
    asyncio.run(create_tables())
