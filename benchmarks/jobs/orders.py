"""The typed values of `everyday`, in a module of their own because they need pydantic."""

from pydantic import BaseModel


class Order(BaseModel):
    """An order with the fields of `everyday.order_of`."""

    id: int
    customer: str
    amount: float
    note: str
