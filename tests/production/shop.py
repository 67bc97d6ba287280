"""The user's program: a task, a web application, and a thread that sends jobs in the worker."""

import sys
import threading
import time
import uuid

from sqlalchemy import Column, MetaData, Table, Text, create_engine
from sqlalchemy.orm import Session

from minikafka.tasks import Queue, Reject
from minikafka.tasks.sqlalchemy import Outbox

engine, tables = create_engine("postgresql+psycopg:///shop"), MetaData()
rows = Table("orders", tables, Column("name", Text))
# One rotation stops the whole cluster.
orders = Queue("orders", outbox=Outbox(engine, tables), enqueue_timeout_s=120)


def note(file: str, order: str) -> None:
    with open(file, "ab", buffering=0) as lines:
        lines.write(f"{order}\n".encode())


@orders.task
def charge(order: str) -> None:
    if order == "bad":
        raise Reject("declined")
    note("done", order)


async def app(scope, receive, send) -> None:
    if scope["type"] == "http":
        order = scope["path"][1:]
        with Session(engine) as session, session.begin():
            session.execute(rows.insert().values(name=order))
            charge.using(session=session).enqueue(order)
        await send({"type": "http.response.start", "status": 201})
        await send({"type": "http.response.body"})


def send_jobs() -> None:
    while True:
        order = uuid.uuid4().hex
        charge.enqueue(order)
        note("acknowledged", order)
        time.sleep(0.2)


if "shop:orders" in sys.argv:
    threading.Thread(target=send_jobs, daemon=True).start()
