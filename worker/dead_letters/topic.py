"""`DeadLetterTopic`, with which programs, commands and the web UI list and resend dead letters."""

import contextlib
from collections.abc import AsyncGenerator, Callable, Container
from contextlib import aclosing
from typing import NamedTuple, Unpack

from ...client.options.address import find_address
from ...client.options.config import parse_servers, suggest_keywords
from ...client.options.security import connector_of
from ...client.options.security_options import SecurityOptions
from ...client.public_path import repr_in
from .letter import DeadLetter
from .listing import LetterReader
from .resending import Resender, in_batches
from .resent_letters import ResentLetters
from .selection import select
from .session import Clients, Session


class ResendResult(NamedTuple):
    """How many of the selected dead letters a call has resent, and how many it found resent."""

    resent: int
    already_resent: int


class DeadLetterTopic:
    """The dead letters in one topic. Each call opens its own connections, and closes them."""

    __repr__ = repr_in("minikafka")

    @suggest_keywords
    def __init__(
        self,
        topic: str,
        *,
        bootstrap_servers: str | list[str] | None = None,
        client_id: str = "minikafka",
        request_timeout_ms: int = 30_000,
        **security: Unpack[SecurityOptions],
    ) -> None:
        """Create a client that lists and resends the dead letters in `topic`.

        The options are `bootstrap_servers`, `client_id`, `request_timeout_ms`, and those for TLS
        and SASL. `minikafka.sync` has this class too.
        """
        if bootstrap_servers is not None:
            parse_servers(bootstrap_servers)
        self._topic = topic
        self._servers = bootstrap_servers
        self._has_security = bool(security)
        self._connector = connector_of(security)
        self._options = client_id, request_timeout_ms

    async def letters(
        self,
        *,
        partition: int | None = None,
        offset: int | range | None = None,
        since_ms: int | None = None,
        until_ms: int | None = None,
        error: str | None = None,
        task: str | None = None,
    ) -> AsyncGenerator[DeadLetter]:
        """Yield the letters that meet all conditions, ordered by partition and offset.

        `since_ms` and `until_ms` select by the time of the failure, in ms since 1970; `until_ms` is
        exclusive. `error` is a text that the error contains, ignoring case. `task` is the name of a
        queue's task. If a record has several letters, only the first is yielded.

        Raises ValueError for an invalid condition or a topic with only other records, and
        KafkaError.
        """
        selection = select(partition, offset, since_ms, until_ms, error, task)
        async with self._open() as (known, session):
            await known.note_unfinished()
            async with aclosing(LetterReader(known, session).letters(selection)) as letters:
                async for letter in letters:
                    yield letter

    async def resend(
        self,
        *,
        partition: int | None = None,
        offset: int | range | None = None,
        since_ms: int | None = None,
        until_ms: int | None = None,
        error: str | None = None,
        task: str | None = None,
        dry_run: bool = False,
        on_letter: Callable[[DeadLetter], object] | None = None,
        skip: Callable[[DeadLetter], bool] | None = None,
    ) -> ResendResult:
        """Write the selected letters to their original partitions, unless they were resent before.

        The conditions are those of `letters`. The records get a new timestamp, and every group of
        their topic reads them. `dry_run` writes nothing. `on_letter` is called for each letter that
        is written, or would be. A letter for which `skip` returns True is left out.

        If a letter cannot be written, the later ones with its key are left out too. The call
        resends the others, and then raises the first error. After an error or a crash, call it
        again; it may wait for 20 s before it continues.
        """
        selection = select(partition, offset, since_ms, until_ms, error, task)
        resent = selected = 0
        async with self._open() as (known, session):
            if dry_run:
                await known.note_unfinished()
            resender = Resender(known, session)
            write = resender.rehearse if dry_run else resender.resend
            found = LetterReader(known, session).letters(selection, needs_contents=True)
            async with aclosing(in_batches(found)) as batches:
                async for batch in batches:
                    letters = [e for e in batch if e.is_resent or not (skip and skip(e))]
                    written = await write(letters)
                    selected += len(letters)
                    resent += len(written)
                    if on_letter is not None:
                        for letter in written:
                            on_letter(letter)
            if resender.refusal is not None:
                raise resender.refusal
        return ResendResult(resent, selected - resent)

    async def resent_offsets(self) -> Container[tuple[int, int]]:
        """Return the resent dead letters, as a container that supports `(partition, offset) in`.

        Raises the same errors as `letters`.
        """
        async with self._open() as (known, _):
            await known.note_unfinished()
            return known.log

    @contextlib.asynccontextmanager
    async def _open(self) -> AsyncGenerator[tuple[ResentLetters, Session]]:
        servers, connector = self._servers, self._connector
        if servers is None:
            servers, connector = find_address(None, connector if self._has_security else None)
        async with Session(Clients(servers, *self._options, connector)).opened() as session:
            (topic,) = await session.admin.describe_topics([self._topic])
            known = ResentLetters(topic, session)
            await known.start()
            yield known, session
