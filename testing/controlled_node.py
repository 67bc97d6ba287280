"""What faults, snapshots and the clock need from a `Broker`, which in turn offers them to tests."""

from pathlib import Path
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from .json_client import JsonClient


class ControlledNode(Protocol):
    """A broker process with a test port."""

    node_id: int
    port: int
    controller_port: int
    data_dir: Path
    test_url: str

    @property
    def _test_port(self) -> "JsonClient":
        """The client of the test port; raises ValueError if the node cannot respond."""
        ...

    @property
    def is_running(self) -> bool:
        """Whether the process was started and has not exited."""
        ...

    @property
    def is_ready(self) -> bool:
        """Whether the process is running, and accepts clients."""
        ...
