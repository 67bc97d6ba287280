"""Three voters of the broker's `Raft` on a simulated clock and network, for chapter 9."""

import heapq
import random
from collections.abc import Iterable
from dataclasses import replace
from itertools import count
from typing import Any, Final, cast

from ...broker.raft.messages import (
    Append,
    Effect,
    ProposalResult,
    ReplicaKey,
    SaveVote,
    SendRequest,
    SendResponse,
    Vote,
)
from ...broker.raft.raft import Raft, State
from ...broker.raft.raft_log import RaftLog

MESSAGE_MS: Final = 5


class _RandomWait(random.Random):
    """Replaces the range of the random part of a voter's waiting time."""

    def __init__(self, spread_ms: int) -> None:
        super().__init__(random.random())
        self._spread_ms = spread_ms

    def randrange(self, *_: Any, **__: Any) -> int:
        return int(self.random() * self._spread_ms)


class Quorum:
    """The voters 1 to 3. A message takes 5 ms, and a write to disk no time.

    To let a voter fail, delete it from `voters`. `now` is the time in milliseconds.
    """

    def __init__(self, spread_ms: int = 1000) -> None:
        """Start the voters; the random part of their waiting time is up to `spread_ms`."""
        self.now = 0
        self.disks: dict[int, list[Any]] = {1: [], 2: [], 3: []}
        self.voters: dict[int, Raft] = {}
        self._messages: list[tuple[int, int, int, tuple[Any, ...]]] = []
        self._numbers = count()
        self._printed: dict[int, str] = {}
        for n in self.disks:
            key, voters = ReplicaKey(n, f"disk {n}"), dict.fromkeys(self.disks, "")
            self.voters[n] = Raft(key, voters, Vote(), RaftLog(), _RandomWait(spread_ms))
            self._perform(n, self.voters[n].start(self.now))

    def leader(self) -> int | None:
        """Return the voter that leads, if there is one."""
        return next((n for n, each in self.voters.items() if each.state is State.LEADER), None)

    def propose(self, decision: str) -> None:
        """Let the leader make a decision; its outcome is printed when it is known."""
        leader = self.leader()
        assert leader is not None, "the voters have no leader"
        self._perform(leader, self.voters[leader].propose(decision, (decision.encode(),)))

    def step(self) -> None:
        """Advance the time to the next event: a message arrives, or a voter's wait is over."""
        deadlines = ((voter.deadline_ms(), n) for n, voter in self.voters.items())
        due, n = min((due, n) for due, n in deadlines if due is not None)
        if self._messages and self._messages[0][0] <= due:
            self.now, _, n, (method, *content) = heapq.heappop(self._messages)
            if n in self.voters:
                self._perform(n, getattr(self.voters[n], method)(*content, self.now))
        else:
            self.now = due
            self._perform(n, self.voters[n].tick(self.now))

    def run_until(self, end_ms: int) -> None:
        """Advance the time, and print each change of a voter's state."""
        while self.now < end_ms:
            self.step()
            for n, voter in self.voters.items():
                state = f"voter {n} is {voter.state.value:11} in epoch {voter.epoch}"
                if self._printed.get(n) != state:
                    print(f"{self.now:5} ms: {state}")
                    self._printed[n] = state

    def _perform(self, n: int, effects: Iterable[Effect]) -> None:
        """Perform the effects that voter n has returned."""
        waiting: list[Any] = list(effects)
        while waiting:
            match waiting.pop(0):
                case SaveVote(then=then):
                    waiting += then(self.now)
                case Append(batches=batches, then=then):
                    self.disks[n] += batches
                    waiting += then(self.now)
                case SendRequest(number=number, to=to, request=request):
                    self._send(to, "receive_request", (n, number), request)
                case SendResponse(handle=handle, response=response, read=read):
                    if read:
                        batches = [b for b in self.disks[n] if read[0] <= b.base_offset < read[1]]
                        response = replace(response, batches=tuple(batches))
                    to, number = cast(tuple[int, int], handle)
                    self._send(to, "receive_response", number, response)
                case ProposalResult(handle=decision, outcome=outcome):
                    print(f"{self.now:5} ms: {decision!r} is {outcome.value}")
                case _:
                    pass

    def _send(self, to: int, *message: object) -> None:
        heapq.heappush(self._messages, (self.now + MESSAGE_MS, next(self._numbers), to, message))
