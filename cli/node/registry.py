"""`minikafka registry`: runs a Schema Registry for any Kafka cluster, until Ctrl-C."""

import logging
from contextlib import closing

import click

from ...hosting.log_format import formatter_of
from .. import command
from ..command import Bootstrap
from ..failure import Failure
from .registry_option import DEFAULT_ADDRESS, listen_for_registry, reported


@click.command()
@click.option(
    "--listen",
    metavar="HOST:PORT",
    default=DEFAULT_ADDRESS,
    show_default=True,
    help="Address of the registry. Port 0 picks a free port.",
)
@click.option(
    "--certificate",
    metavar="FILE",
    help="Serve HTTPS with the certificate in this PEM file, which may contain the key too.",
)
@click.option("--key", metavar="FILE", help="PEM file with the key of --certificate.")
@click.option(
    "--insecure-listen",
    is_flag=True,
    help="Allow other machines, or a secured cluster, although TLS or passwords are missing.",
)
@command.cluster_options
def registry(
    listen: str,
    certificate: str | None,
    key: str | None,
    insecure_listen: bool,
    bootstrap: Bootstrap,
) -> None:
    """Run a Schema Registry for Avro, Protobuf and JSON Schema.

    It has Confluent's REST API, works with any Kafka cluster, and stores everything in the topic
    _schemas. If the cluster has passwords, clients send those of its users with HTTP Basic.

    \b
    Examples:
      minikafka registry
      minikafka registry -b broker.example:9092 --listen 127.0.0.1:8082
      minikafka registry --client-config client.properties --certificate node.pem
    """
    from ...registry.errors import RegistryError  # Not at the top: `--help` imports this module.
    from ...registry.server import serve
    from ...registry.settings import Identity, Settings

    if key and not certificate:
        raise click.UsageError("--key needs --certificate")
    properties = bootstrap.config.properties if bootstrap.config else dict[str, str]()
    identity = Identity(certificate, key or "") if certificate else None
    settings = Settings(bootstrap.servers, properties, identity)
    listener = listen_for_registry(listen, "--listen", is_insecure=insecure_listen)
    handler = logging.StreamHandler()
    handler.setFormatter(formatter_of("text"))
    logging.basicConfig(handlers=[handler])

    async def work(url: str) -> None:
        await command.check_advertised(bootstrap)
        line = f"Schema Registry of {bootstrap}: {url}"
        try:
            await serve(settings, listener.sockets, lambda: click.echo(line))
        except RegistryError as error:
            raise Failure(f"cannot read the schemas: {error}") from error

    with closing(listener), reported():
        command.run_until_terminated(work(listener.url(settings)))
