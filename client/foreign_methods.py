"""Errors for the methods of aiokafka that our clients lack, with what to use instead. PURE.

`__getattr__` would be simpler, but it would also hide the AttributeError of a property.
"""

from abc import ABCMeta
from collections.abc import Iterable
from inspect import getattr_static
from typing import NoReturn


class ForeignMethod:
    """Raises AttributeError with a remedy. Define it under `if not TYPE_CHECKING`."""

    def __init__(self, remedy: str) -> None:
        self._remedy = remedy

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    def __get__(self, client: object, owner: type) -> NoReturn:
        raise AttributeError(f"{owner.__name__} has no method {self._name!r}: {self._remedy}")


class HidesForeignMethods(ABCMeta):
    """Leaves these names out of `dir`, so that a mock with the class as its spec lacks them too."""

    def __dir__(cls) -> list[str]:
        return own_names(cls, super().__dir__())


def own_names(owner: object, names: Iterable[str]) -> list[str]:
    """Return the names of a class or an object that are not those of a ForeignMethod."""
    return [
        name for name in names if not isinstance(getattr_static(owner, name, None), ForeignMethod)
    ]
