"""Tells the brokers of the test kit from real ones, to which Django's tests must send nothing.

Their ports are in a variable, so child processes know them too, as under `minikafka run`.
"""

import os
import sys
import threading
from collections.abc import Iterable
from typing import Final

from ..hosting.addresses import Address, is_loopback
from ..hosting.inheritance import SetUp, pass_on, pass_on_variables

VARIABLE: Final = "_MINIKAFKA_KIT_PORTS"

_LOCK: Final = threading.Lock()
_known: Final = set(os.environ.get(VARIABLE, "").split())
"""A copy of the ports in the variable, because a test may clear the environment."""
_is_child_of_test = False


def note_kit_broker(port: int, exists: bool) -> None:
    """Register a local port as that of a test kit's broker, or unregister it if not `exists`."""
    pass_on_variables([VARIABLE])
    with _LOCK:
        (_known.add if exists else _known.discard)(str(port))
        if ports := _ports() if exists else _ports() - {str(port)}:
            os.environ[VARIABLE] = " ".join(ports)
        else:
            os.environ.pop(VARIABLE, None)


def are_kit_brokers(addresses: Iterable[Address]) -> bool:
    """Return whether the test kit has started all of these brokers."""
    return all(is_loopback(host) and str(port) in _ports() for host, port in addresses)


def is_django_test() -> bool:
    """Return whether a test runner has called `setup_test_environment`, as pytest-django does."""
    state = getattr(sys.modules.get("django.test.utils"), "_TestState", None)
    return _is_child_of_test or hasattr(state, "saved_data")


def pass_on_django_test() -> None:
    """From now on, let the children of `multiprocessing` that a test starts count as tests."""
    pass_on(_capture_test)


def _capture_test() -> SetUp | None:
    return _note_child_of_test if is_django_test() else None


def _note_child_of_test() -> None:
    global _is_child_of_test
    _is_child_of_test = True


def _ports() -> set[str]:
    return _known | set(os.environ.get(VARIABLE, "").split())
