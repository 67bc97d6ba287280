"""The name by which a test broker tells the test kit's own client from the program under test."""

from typing import Final

CLIENT_ID: Final = "minikafka-test-kit"
