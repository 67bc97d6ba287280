"""A command of minikafka that stops when its parent exits: the process of a `Broker`.

Its stdin is a pipe or a socket from the parent, which writes nothing. The system closes it when the
parent exits, even by SIGKILL. `Broker` runs this file by its path, so that it can also start the
package of an earlier release. Therefore it cannot import `on_end_of_input` of `hosting/system`.
"""

import os
import signal
import threading
from importlib import import_module


def stop_with_parent() -> None:
    """Let this process receive SIGTERM when its stdin is closed."""
    from_parent = os.dup(0)  # On Windows, a pending read would block all other uses of stdin.
    with open(os.devnull, "rb") as nothing:
        os.dup2(nothing.fileno(), 0)
    threading.Thread(target=_wait_for_end, args=[from_parent], daemon=True).start()


def _wait_for_end(descriptor: int) -> None:
    os.read(descriptor, 1)
    signal.raise_signal(signal.SIGTERM)  # On Windows, `os.kill` would bypass the handler.


if __name__ == "__main__":
    stop_with_parent()
    import_module("minikafka.cli.main").main()
