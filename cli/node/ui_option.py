"""The option --ui of `minikafka serve` and `minikafka cluster`, which starts the web UI."""

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

import click

from ..client_config import VARIABLE, client_config_option, config_of
from .registry_option import reported

if TYPE_CHECKING:
    from ...ui.listener import Listener

type Properties = Mapping[str, str]

DEFAULT_ADDRESS: Final = "127.0.0.1:8080"


def ui_option[Command: Callable[..., Any]](command: Command) -> Command:
    """Add the option --ui, whose value is an address or None, and --client-config for it."""
    text = f"Properties file with TLS and SASL for --ui and --registry (env var: {VARIABLE})."
    return click.option(
        "--ui",
        is_flag=False,
        flag_value=DEFAULT_ADDRESS,
        metavar="[HOST:PORT]",
        help=f"Serve a web page that shows the cluster; default address: {DEFAULT_ADDRESS}.",
    )(client_config_option(text=text)(command))


def client_properties_for_ui() -> Callable[[str, Properties], Properties]:
    """Read --client-config now; return a function that chooses those of UI and registry.

    It gets the cluster's address and the properties of --secure, if any. These replace the file of
    the variable, which is also left out if it names another cluster. Raises click.UsageError.
    """
    config = config_of(click.get_current_context())

    def properties(servers: str, own: Properties) -> Properties:
        if config is None or (own and config.is_from_variable):
            return own
        is_foreign = config.is_from_variable and config.servers and not config.is_for(servers)
        return {} if is_foreign else config.properties

    return properties


def listen_for_ui(address: str, option: str, *, is_insecure: bool) -> Listener:
    """Listen on the address of the web UI, the value of `option`; raises Failure."""
    from ...ui.listener import Listener  # Imported on use, for a fast start.

    with reported():
        return Listener(address, option, is_insecure=is_insecure)
