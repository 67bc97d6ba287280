"""Tells a classic group when a prompt member disconnects (see protocol/prompt_members)."""

from functools import partial

from ....protocol.prompt_members import is_prompt
from ...requests.context import Context
from ...requests.exchange import Exchange


def watch_if_prompt(exchange: Exchange, context: Context, group_id: str, member_id: str) -> None:
    """Watch the connection of a request; it stands for the last member that has used it."""
    if is_prompt(exchange.client_id):
        disconnected = partial(context.groups.classic.disconnected, group_id, member_id)
        exchange.session.on_close[watch_if_prompt] = disconnected
