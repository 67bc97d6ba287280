"""`minikafka ui`: serves a web page that shows a cluster, until Ctrl-C."""

import click

from .. import command
from ..command import Bootstrap
from ..node.ui_option import DEFAULT_ADDRESS, listen_for_ui


@click.command()
@click.option(
    "--listen",
    metavar="HOST:PORT",
    default=DEFAULT_ADDRESS,
    show_default=True,
    help="Address of the web UI. Port 0 picks a free port.",
)
@click.option(
    "--insecure-listen",
    is_flag=True,
    help="Allow a --listen address on which other machines can connect and read all records.",
)
@command.cluster_options
def ui(listen: str, insecure_listen: bool, bootstrap: Bootstrap) -> None:
    """Show a cluster in the browser.

    The command prints the URL of the page. The page works with any Kafka cluster, and waits for a
    cluster that does not run yet. Only this URL allows changes, because it contains a secret token.

    Behind a reverse proxy, set MINIKAFKA_UI_URL to the address of the page there.

    \b
    Examples:
      minikafka ui
      minikafka ui -b broker.example:9092 --listen 127.0.0.1:8081
    """
    listener = listen_for_ui(listen, "--listen", is_insecure=insecure_listen)
    from ...ui.server import Settings, serve  # Not at the top: its package is optional.

    click.echo(f"web UI of {bootstrap}: {listener.url}")
    settings = Settings(
        bootstrap.servers,
        listener.token,
        listener.host_names,
        connector=bootstrap.connector,
        proxy_host=listener.proxy_host,
    )
    command.run_until_terminated(serve(settings, listener.socket))
