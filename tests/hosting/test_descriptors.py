"""The limit of file descriptors."""

import subprocess
import sys
from unittest.mock import patch

import pytest

from minikafka.hosting.system import sockets

SCRIPT = """
import resource
from minikafka.hosting.system import sockets
from minikafka.hosting import descriptors
resource.setrlimit(resource.RLIMIT_NOFILE, (100, 400))
assert descriptors.first_refused_descriptor() == 75
sockets.raise_descriptor_limit()
assert resource.getrlimit(resource.RLIMIT_NOFILE) == (400, 400)
assert descriptors.first_refused_descriptor() == 300
"""


@pytest.mark.slow
@pytest.mark.posix
def test_the_soft_limit_is_raised_and_a_quarter_is_reserved_for_files():
    subprocess.run([sys.executable, "-c", SCRIPT], check=True)


@pytest.mark.posix
def test_the_soft_limit_is_raised_on_macos():
    import resource

    soft = 256

    def setrlimit(_: int, limits: tuple[int, int]) -> None:
        nonlocal soft
        if limits[0] == resource.RLIM_INFINITY:
            raise ValueError("current limit exceeds maximum limit")
        soft = limits[0]

    limits = (soft, resource.RLIM_INFINITY)
    with (
        patch.object(resource, "getrlimit", return_value=limits),
        patch.object(resource, "setrlimit", setrlimit),
    ):
        sockets.raise_descriptor_limit()
    assert soft == 10_240
