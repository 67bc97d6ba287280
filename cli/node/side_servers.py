"""Runs the web UI and the Schema Registry beside the node of `minikafka serve`."""

from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

from ...broker.config import addresses
from ...broker.config.broker import BrokerConfig
from ...broker.node.node import Node
from ...broker.node.node_process import OnReady
from ...hosting.addresses import format_address
from ...registry.process import RegistryProcess
from ...registry.settings import Identity, Settings
from ...ui.process import UiProcess
from ..failure import Failure
from .registry_option import listen_for_registry, reported
from .ui_option import Properties, client_properties_for_ui, listen_for_ui

if TYPE_CHECKING:
    from .secure import SecuredNode


@contextmanager
def side_servers(
    config: BrokerConfig, secured: SecuredNode | None, ui: str | None, registry: str | None
) -> Generator[OnReady]:
    """Listen on these addresses; yield the function that starts the servers for a ready node."""
    choose_properties, is_insecure = client_properties_for_ui(), config.insecure_listen
    page = schemas = None

    def start(node: Node) -> list[str]:
        own = secured.settings(node) if secured else {}
        servers = own.get("bootstrap.servers", _local(node.client_address))
        properties, lines = choose_properties(servers, own), list[str]()
        if page is not None:
            metrics = _local(node.ports.metrics) if config.metrics else ""
            lines.append(f"web UI: {page.start(servers, metrics, '', properties)}")
        if schemas is not None:
            url = schemas.start(
                _registry_settings(config, node.client_address, properties, secured)
            )
            lines.append(f"Schema Registry: {url}")
        return [*lines, *(secured.publish(node) if secured else ())]

    with ExitStack() as stack, reported():
        if ui is not None:
            listener = listen_for_ui(ui, "--ui", is_insecure=is_insecure)
            page = stack.enter_context(UiProcess(listener))
        if registry is not None:
            listener = listen_for_registry(registry, "--registry", is_insecure=is_insecure)
            if secured is None:  # Refuse an open registry before the node starts.
                address = addresses.client_address(config)
                properties = choose_properties(_local(address), {})
                listener.url(_registry_settings(config, address, properties, None))
            schemas = stack.enter_context(RegistryProcess(listener))
        yield start


def _registry_settings(
    config: BrokerConfig,
    address: tuple[str, int],
    properties: Properties,
    secured: SecuredNode | None,
) -> Settings:
    """The registry is a client of the first listener, and has the certificate of that listener."""
    name = addresses.client_listeners(config)[0].name
    protocol, servers = addresses.security_protocol(config, name), _local(address)
    if protocol == "PLAINTEXT":
        return Settings(_inner_address(config) or servers, is_direct=not config.is_clustered)
    if not properties:
        raise Failure(f"--registry needs --client-config, because listener {name} has {protocol}")
    own, identity = addresses.listener_config(config, name), None
    if protocol.endswith("SSL") and own.ssl_keystore_location:
        identity = Identity(own.ssl_keystore_location, password=own.ssl_key_password.text)
    # Only a certificate of --secure is certain to be valid for the local address.
    is_own = secured is not None and own.ssl_keystore_location == str(secured.files.keystore)
    if config.is_clustered or not is_own:
        servers = properties.get("bootstrap.servers", servers)
    return Settings(servers, properties, identity, is_direct=not config.is_clustered)


def _inner_address(config: BrokerConfig) -> str:
    """Return the listener between brokers, if it is open: the first may be for another network."""
    inner = addresses.inter_broker_listener(config)
    for name, host, port in addresses.client_listeners(config):
        if name == inner and port and addresses.security_protocol(config, name) == "PLAINTEXT":
            return _local((host, port))
    return ""


def _local(address: tuple[str, int]) -> str:
    return format_address(*addresses.local_address(address))
