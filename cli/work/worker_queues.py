"""What `minikafka worker` does only for queues: checks its options, and passes on its cluster."""

import os
from collections.abc import Mapping
from typing import Any, Final

import click
from click.core import ParameterSource

from ...client.options.address import ClusterOptions
from ...tasks.outbox.service import OutboxService
from ...tasks.queue import Queue
from ..client_config import VARIABLE
from ..command import Bootstrap

_INSTEAD: Final = {
    "topics": "it has its own topic",
    "group": "it has its own group",
    "share": "that is its default; Queue(share=False) uses a consumer group",
    "inline": "its jobs have no order; use --threads 1",
    "max_attempts": "use max_attempts of the queue or task",
    "retry_backoff_s": "use retry_backoff_s of the queue or task",
    "retry_backoff_max_s": "use retry_backoff_max_s of the queue or task",
    "handler_timeout_s": "use timeout_s of the queue or task",
    "dead_letter_topic": "it has its own dead letter topic",
    "exactly_once": "its jobs run at least once",
}
"""The parameters that are only for a function, and the reason."""


def outboxes_in(found: Mapping[str, Any]) -> dict[str, OutboxService[Any]]:
    """Return the outboxes by argument."""
    return {name: each for name, each in found.items() if isinstance(each, OutboxService)}


def queues_in(found: Mapping[str, object]) -> dict[str, Queue]:
    """Return the queues by argument, or none for one function; raises click.UsageError."""
    queues = {name: each for name, each in found.items() if isinstance(each, Queue)}
    functions = found.keys() - queues.keys() - outboxes_in(found).keys()
    if len(found) > 1 and functions:
        raise click.UsageError(f"only queues can share a worker, and {min(functions)} is none")
    if len({each.name for each in queues.values()}) < len(queues):
        raise click.UsageError(f"two of {', '.join(queues)} are queues with the same name")
    context = click.get_current_context()
    for parameter in () if functions else context.command.params:
        if (name := parameter.name or "") in _INSTEAD and _is_given(name):
            kind = f"a queue: {_INSTEAD[name]}" if queues else "an outbox: it only sends its events"
            raise click.UsageError(f"{parameter.opts[0]} is not for {kind}")
    return queues


def cluster_options_of(bootstrap: Bootstrap) -> ClusterOptions:
    """Return what the command line says, without the variables: the application may change them."""
    config = bootstrap.config
    return ClusterOptions(
        bootstrap.servers if _is_given("bootstrap") else None,
        None if config is None else dict(config.properties),
        os.environ[VARIABLE] if config is not None and config.is_from_variable else None,
    )


def _is_given(parameter: str) -> bool:
    source = click.get_current_context().get_parameter_source(parameter)
    return source is ParameterSource.COMMANDLINE
