"""The container's programs: `python -m minikafka.cli.container COMMAND ROOT`; ROOT is / there.

    start ROOT [VARIABLE=VALUE…]   runs the node, as process 1
    health ROOT                    checks it

The system ignores SIGTERM for process 1 unless it has a handler. So there is one before the imports
of the node, which take most of the start.
"""

import os
import sys


def run() -> int:
    """Run a command; SIGTERM ends a starting node until that handles it."""
    command, root, *variables = sys.argv[1:]
    if command == "health":
        from .health import check_health

        return check_health(root)
    import signal

    signal.signal(signal.SIGTERM, lambda _number, _frame: os._exit(0))
    from pathlib import Path

    from ..failure import WRONG_USAGE
    from .start import start

    for each in variables:
        if each.startswith("-") or "=" not in each:
            print(
                f"minikafka: {each.partition('=')[0]!r} has no effect in the container: set a "
                "variable instead, such as KAFKA_LOG_DIRS=PATH for the data directory",
                file=sys.stderr,
            )
            return WRONG_USAGE
    return start(Path(root), {**os.environ, **dict(each.split("=", 1) for each in variables)})


if __name__ == "__main__":
    sys.exit(run())
