"""The blocking view of dead letters; see `sync.py`."""

from typing import Any

from ...client.blocking.background_loop import BackgroundLoop, background_loop
from ...client.blocking.wrappers import blocking, iterating, same_options
from ...client.public_path import repr_in
from . import topic


class DeadLetterTopic:
    """The dead letters in one topic. Each call opens its own connections, and closes them."""

    __repr__ = repr_in("minikafka.sync")

    @same_options(topic.DeadLetterTopic)
    def __init__(self, *args: Any, **kwargs: Any) -> None:
        self._asyncio_client = topic.DeadLetterTopic(*args, **kwargs)

    @property
    def _background(self) -> BackgroundLoop:
        """The loop of the calling process: without connections, the object survives a fork."""
        return background_loop()

    letters = iterating(topic.DeadLetterTopic.letters)
    resend = blocking(topic.DeadLetterTopic.resend)
    resent_offsets = blocking(topic.DeadLetterTopic.resent_offsets)
