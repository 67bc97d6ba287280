"""Runs a node with a test port as a process of its own, which stops when its parent exits.

    python -m minikafka.testing.node serve --listen ...

It starts more slowly than a fork of `fork_server`, but the terminal and the variables are its own.
"""

from importlib import import_module

from ..child import stop_with_parent
from .port import run

if __name__ == "__main__":
    stop_with_parent()
    import_module("minikafka.cli.main").main(run_node=run)
