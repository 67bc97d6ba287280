"""The option --client-config: a properties file of Java or librdkafka, as providers hand it out.

client/options/config_file.py reads it.

The variable MINIKAFKA_CLIENT_CONFIG stands for the option. Where a command has two clusters, or
starts its own, `is_for` keeps the credentials away from a cluster that the file does not name.
"""

from collections.abc import Callable, Mapping
from dataclasses import field
from typing import TYPE_CHECKING, Any, Final

import click
from click.core import ParameterSource

from ..protocol.lazy_dataclass import dataclass

if TYPE_CHECKING:
    from ..transport.connector import Connector


VARIABLE: Final = "MINIKAFKA_CLIENT_CONFIG"


@dataclass(frozen=True, slots=True)
class ClientConfig:
    """The content of a file; `servers` is empty if it names no cluster."""

    servers: str
    connector: Connector
    properties: Mapping[str, str] = field(repr=False)
    is_from_variable: bool = False
    path: str = ""

    def is_for(self, servers: str) -> bool:
        """Return whether the file names one of these brokers."""
        from ..client.options.address import is_for_others

        return bool(self.servers) and not is_for_others(self.properties, servers)


def client_config_option[Command: Callable[..., Any]](
    name: str = "--client-config",
    text: str = f"Properties file with the settings for TLS and SASL (env var: {VARIABLE}).",
) -> Callable[[Command], Command]:
    """Add an option for a file. It is not an argument of the command: see `config_of`."""
    return click.option(
        name,
        metavar="FILE",
        type=click.Path(dir_okay=False),
        envvar=VARIABLE if name == "--client-config" else None,
        is_eager=True,  # The callbacks of other options need it.
        expose_value=False,
        callback=_note_path,
        help=text,
    )


def _note_path(context: click.Context, parameter: click.Parameter, path: str | None) -> None:
    source = context.get_parameter_source(parameter.name or "")
    context.meta[parameter.opts[0]] = path, source is ParameterSource.ENVIRONMENT


def config_of(context: click.Context, name: str = "--client-config") -> ClientConfig | None:
    """Read the file of an option, only once because it may be a pipe; raises click.UsageError."""
    path, is_from_variable = context.meta.get(name, (None, False))
    try:
        return None if path is None else read_client_config(path, is_from_variable)
    except ValueError as error:
        source = VARIABLE if is_from_variable else name
        raise click.UsageError(f"{source}: {error}", context) from error


def read_client_config(path: str, is_from_variable: bool = False) -> ClientConfig:
    """Read a file, and the certificates that it names; raises ValueError."""
    # Imported on use: `minikafka serve` has the option too.
    from ..client.options.config import parse_servers
    from ..client.options.config_file import read_settings, servers_in
    from ..client.options.security import connector_of
    from ..client.options.security_options import security_options_of

    properties = read_settings(path)
    servers = servers_in(properties)
    try:
        if servers:
            parse_servers(servers)
        connector = connector_of(security_options_of(properties))
    except ValueError as error:
        raise ValueError(f"{path}: {error}") from error
    return ClientConfig(servers, connector, properties, is_from_variable, path)
