"""What becomes of `-c KEY=VALUE` for an option that the test kit sets itself.

    node.id, listen, controller.listen   a single node takes the id or the port, unless an argument
                                         such as `port` has fixed it
    data.dir                             refused, because tests would share their data

The kit passes these to `minikafka serve` as named options, which take precedence over -c. So it
reads them here, and refuses those that would have no effect.
"""

from collections.abc import Collection, Sequence
from typing import Final

from ..hosting.addresses import host_and_port
from ..hosting.layout import HOST

NAMES: Final = ("node.id", "listen", "controller.listen", "data.dir")
_REASONS: Final = {
    "node.id": "the id comes from `run --node-id` or the argument node_id, and is 1 by default",
    "listen": "the port comes from --port or the argument port",
    "controller.listen": "each node gets a controller port of its own",
    "data.dir": "each node gets a directory of its own",
    "voters": "the first nodes of the cluster are its voters",
    "metrics": "each node gets a free port for its metrics",
}


class OwnOptions:
    """Splits the options of `minikafka serve` into those that the kit sets, and the others."""

    def __init__(self, options: Sequence[str], further_names: Collection[str] = ()) -> None:
        """`further_names` has "voters" or "metrics" if the kit sets these too."""
        self.others: tuple[str, ...] = ()
        self._values: dict[str, str] = {}
        words = iter(options)
        for word in words:
            option = (word, next(words, "")) if word == "-c" else (word,)
            text = "".join(map(str, option))
            name, _, value = map(str.strip, text.removeprefix("-c").partition("="))
            if text.startswith("-c") and name in (*NAMES, *further_names):
                self._values[name] = value
            else:
                self.others += option

    def take_node_id(self) -> int:
        """Return the value of node.id; 1 if there is no valid one."""
        is_valid = self._values.get("node.id", "").isdecimal()
        return int(self._values.pop("node.id")) if is_valid else 1

    def take_port(self, name: str) -> int:
        """Return the port of the address in this option, or 0; raises ValueError."""
        if (address := self._values.pop(name, None)) is None:
            return 0
        host, port = host_and_port(address, f"-c {name}")
        if host not in (HOST, "localhost"):
            raise ValueError(
                f"-c {name}={address} needs the host {HOST}, on which the node listens"
            )
        return port

    def require_all_taken(self) -> None:
        """Raise ValueError for one of the kit's options that would have no effect."""
        for name, value in self._values.items():
            raise ValueError(f"leave out -c {name}={value}: {_REASONS[name]}")
