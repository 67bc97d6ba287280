"""What becomes of `-c KEY=VALUE` for an option that the test kit sets itself.

    node.id, listen, controller.listen   a single node takes the id or the port, unless an argument
                                         such as `port` has fixed it
    data.dir                             ignored, because tests would share their data

The kit passes these to `minikafka serve` as named options, which take precedence over -c. So it
reads them here, and warns of those that have no effect.
"""

from collections.abc import Collection, Sequence
from typing import Final

from ..transport.addresses import host_and_port
from .notices import warn
from .ports import HOST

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
        """Return the port of the address in this option; 0 if there is no valid one."""
        if (address := self._values.pop(name, None)) is None:
            return 0
        try:
            host, port = host_and_port(address, name)
        except ValueError as error:
            warn(f"-c {name} is ignored: {error}")
            return 0
        if host not in (HOST, "localhost"):
            warn(f"the host in -c {name}={address} is ignored: the node listens on {HOST}")
        return port

    def warn_of_ignored(self) -> None:
        """Give a TestKitWarning for each of the kit's options that was not taken."""
        for name, value in self._values.items():
            warn(f"-c {name}={value} is ignored: {_REASONS[name]}")
