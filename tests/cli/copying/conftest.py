"""Two brokers for each file of tests, and a new topic for each test."""

import pytest

from minikafka.testing import Broker

from .moves import ONLY_THE_CLOCK_COMPACTS, Move


@pytest.fixture(scope="module")
def brokers():
    with Broker(*ONLY_THE_CLOCK_COMPACTS) as here, Broker(*ONLY_THE_CLOCK_COMPACTS) as there:
        yield here, there


@pytest.fixture
def move(minikafka, brokers):
    with Move(minikafka, *(each.bootstrap_servers for each in brokers)) as move:
        yield move
