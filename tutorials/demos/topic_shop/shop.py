"""A shop that accepts orders at once, and charges them in a worker."""

import asyncio
import os

import httpx
from fastapi import FastAPI, Request, Response

from minikafka import Pause, Producer, Reject

producer = Producer(bootstrap_servers=os.environ["MINIKAFKA_BOOTSTRAP"])
payments = httpx.AsyncClient(base_url=os.environ["PAYMENTS_URL"])
# TimeoutError and CannotConnect are OSErrors: the broker is down.
app = FastAPI(exception_handlers={OSError: lambda request, error: Response(status_code=503)})


@app.put("/orders/{number}", status_code=202)
async def accept(number: int, request: Request):
    async with asyncio.timeout(1.5):
        await producer.start()  # Connects once in each process.
        await producer.send_and_wait("orders", await request.body(), key=b"%d" % number)


async def charge(record):
    try:
        reply = await payments.put(f"/charges/{int(record.key)}", content=record.value)
    except httpx.TransportError as error:
        raise Pause(repr(error)) from error
    if not reply.is_success:
        raise Pause(reply.text) if reply.is_server_error else Reject(reply.text)
