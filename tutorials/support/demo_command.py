"""Runs a demo as a command: with --help, and with one line instead of a traceback for errors."""

import argparse
import asyncio
import os
from collections.abc import Awaitable, Callable
from typing import Final

from ...client.admin import AdminClient
from ...client.errors import CannotConnect, KafkaError
from ...hosting.system.sockets import new_loop
from ...hosting.system.terminal import prepare_streams

BOOTSTRAP: Final = os.environ.get("MINIKAFKA_BOOTSTRAP", "localhost:9092")


def run(main: Callable[..., Awaitable[None]], description: str | None, **flags: str) -> None:
    """Call `main` with a bool for each flag; the values of `flags` are their help texts."""
    prepare_streams()
    parser = argparse.ArgumentParser(
        description=description,
        epilog=f"MINIKAFKA_BOOTSTRAP sets the address of the broker, which is {BOOTSTRAP}.",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    for name, text in flags.items():
        parser.add_argument(f"--{name}", action="store_true", help=text)
    options = vars(parser.parse_args())
    try:
        admin = AdminClient(bootstrap_servers=BOOTSTRAP)
    except ValueError as error:
        parser.error(f"MINIKAFKA_BOOTSTRAP: {error}")

    async def connect_and_run() -> None:
        # One error for a missing broker, however many clients the demo starts.
        async with admin:
            await main(**options)

    try:
        with asyncio.Runner(loop_factory=new_loop) as runner:
            runner.run(connect_and_run())
    except CannotConnect as error:
        parser.exit(3, f"{parser.prog}: {error} Start one with `minikafka serve`\n")
    except KafkaError as error:
        parser.exit(1, f"{parser.prog}: {error}\n")
    except KeyboardInterrupt:
        # Ctrl-C is the usual way to end a demo, so it is not a failure.
        parser.exit(0, f"\n{parser.prog}: interrupted\n")
