"""`minikafka topic copy`: its options. copy_output.py runs cli/copying/ with them."""

import click

from .. import command
from ..client_config import ClientConfig, client_config_option, config_of
from ..command import Bootstrap
from ..terminal import completion


@click.command()
@click.argument("names", nargs=-1, required=True, shell_complete=completion.topics)
@click.option(
    "--to",
    "destination",
    metavar="HOST:PORT[,...]",
    help="Address of one or more brokers of the destination.",
)
@client_config_option("--to-client-config", "The same as --client-config, for the destination.")
@click.option(
    "--final",
    "is_final",
    is_flag=True,
    help="For the last run of a move: wait for open transactions, copy delayed records too, and "
    "fail if anything is missing, or if a group would miss records.",
)
@click.option(
    "--allow-skipped",
    "allows_skipped",
    is_flag=True,
    help="With --final: succeed although a group would miss records at the destination.",
)
@click.option(
    "--timeout",
    "timeout_s",
    metavar="SECONDS",
    type=click.IntRange(min=1),
    help="Fail after this time without progress, instead of waiting for a source that is down. "
    "The wait for open transactions does not count.",
)
@command.cluster_options
@click.pass_context
def copy(
    context: click.Context,
    names: tuple[str, ...],
    destination: str | None,
    is_final: bool,
    allows_skipped: bool,
    timeout_s: int | None,
    bootstrap: Bootstrap,
) -> None:
    """Copy topics and group offsets to another cluster.

    Missing topics are created with the same partitions and options. Run the command again to resume
    an interrupted copy, or to add the records written since. Until the last copy has finished,
    nothing else may write to the topics at the destination. At the end, the command lists what the
    destination still lacks.

    The topic of a task queue, minikafka-queue.NAME, stands for the whole queue: its jobs in all
    states, its pause, schedules and hooks. Stop its workers first.

    \b
    Examples:
      minikafka topic copy orders payments --to kafka.example.com:9092
      minikafka topic copy orders payments --to kafka.example.com:9092 --final
      minikafka topic copy orders --to-client-config cloud.properties
      minikafka topic copy minikafka-queue.mail --to kafka.example.com:9092
    """
    if allows_skipped and not is_final:
        raise click.UsageError("--allow-skipped needs --final")
    sides = _sides(bootstrap, destination, config_of(context, "--to-client-config"))
    from .copy_output import run_copy  # It loads the copier, which other commands do not need.

    run_copy(*sides, sorted(set(names)), is_final, timeout_s, allows_skipped)


def _sides(
    source: Bootstrap, servers: str | None, config: ClientConfig | None
) -> tuple[Bootstrap, Bootstrap]:
    """Return source and destination; raises click.UsageError.

    If the file of the variable names its cluster, only the side with that cluster uses it.
    """
    if servers is None and config is not None:
        servers = config.servers or None
    if servers is None:
        raise click.UsageError("give --to, or --to-client-config with bootstrap.servers in it")
    command.check_servers(servers)
    general = source.config
    if general is not None and general.is_from_variable and general.servers:
        if not general.is_for(source.servers):
            source = Bootstrap(source.servers)
        if config is None and general.is_for(servers):
            config = general
    return source, Bootstrap(servers, config)
