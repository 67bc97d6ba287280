"""Chapter 9: voters that run a reader's functions, and the rules of Raft.

    part 1   an epoch has at most one leader, and a voter's epoch never falls
    part 2   logs with the same record are equal up to it; leaders of past epochs are ignored
    part 3   no later leader lacks a committed record, and no follower deletes one
    always   a majority without failures elects a leader, copies its log, and commits it

A vote request can arrive at any time until its sender's next timeout. A response can be lost, come
late, or come again. Left out: pre-votes, snapshots, and changes of the set of voters.
"""

from collections import defaultdict
from collections.abc import Iterator
from random import Random
from typing import Any, Final, NamedTuple, cast

from ..checks.missing import Missing, expect
from .given import Disk, Record, Request, Response, Vote, Voter, position
from .reader_code import ReaderCode, shown
from .story import Node
from .world import Move, Part, World, listed

ROLES: Final = ("follower", "candidate", "leader")
FATES: Final = ("", "", "", "", "", "cut", "cut", "delayed", "lost")
ELECTIONS: Final = {"time_out": (1, 2, 3), "ask": (1, 4), "deliver": (0, 1, 3), "crash": (0, 0, 1)}
COPIES: Final = {**ELECTIONS, "write": (0, 1, 2), "fetch": (2, 4, 6)}


class Commit(NamedTuple):
    """When a record was committed, and the hint for the case that this was too early."""

    epoch: int
    hint: str


class Voters(World):
    """Three to five voters."""

    PARTS = (
        Part("Part 1: each epoch has at most one leader.", 500, ELECTIONS),
        Part("Part 2: the logs agree.", 400, COPIES),
        Part("Part 3: no committed record is lost.", 1200, COPIES),
    )
    SIZES = (3, 3, 3, 4, 5)
    HARD_CASES = (
        # A vote that is forgotten, one that arrives twice, and one from an earlier election.
        "1, 3, time_out A, time_out B, ask A C, crash C, ask B C",
        "1, 4, time_out A, time_out B, ask A C, deliver A C, ask B D, deliver B D",
        "1, 5, time_out A, ask A B, time_out A, ask A C, time_out B, ask B D, ask B E",
        # A request from an epoch in which the voter no longer knows its vote.
        "1, 3, time_out A, ask A B, time_out C, time_out B, ask A B, ask C A",
        # A response of None that arrives when the follower has left the leader's epoch.
        "2, 3, time_out A, ask A B, time_out B, ask B A, fetch A B delayed, time_out A,deliver A B",
        # A refusal that arrives again when the follower has another record at that offset.
        "3, 3, time_out A, ask A B, time_out B, ask B C, fetch A B, fetch A B, fetch A B,"
        "deliver A B oldest",
        # The longest log lacks a committed record.
        "3, 3, time_out A, ask A B, write A, time_out B, ask B C, fetch C B, fetch C B, ask B A,"
        "time_out A, ask A C",
        # Figure 8 of the Raft paper: a majority has 1a, and yet 2b replaces it.
        "3, 3, time_out A, ask A B, time_out B, ask B C, ask B A, time_out A, ask A C,"
        "fetch C A cut, fetch C A lost, ask A B, time_out B, ask B C",
    )
    LEGEND = "1a is the record a of epoch 1. A leader has committed the records before the bar."

    def __init__(self, code: ReaderCode, part: int, size: int) -> None:
        super().__init__(code, part, size)
        self._voters = {name: Voter(name, size, Disk()) for name in self.names}
        self._functions = {name: code.start() for name in self.names}
        self._requests: dict[str, Request] = {}
        self._asked: set[tuple[Request, str]] = set()
        self._late_votes: set[tuple[int, str]] = set()
        self._own_fields: set[str] = set()
        """The fields that the reader's code has added, perhaps by a typo."""
        self._responses = defaultdict[tuple[str, str], list[Vote | Response]](list)
        self._delivered: set[int] = set()
        """The ids of the responses that have arrived."""
        self._supporters = defaultdict[tuple[int, str], set[str]](set)
        self._leaders: dict[int, str] = {}
        self._origins: dict[Record, list[Record]] = {}
        """For each record, the log of the leader that has just appended it."""
        self._commits: dict[Record, Commit] = {}
        self._committed = dict.fromkeys(self.names, 0)

    def random_moves(self, kind: str, chance: Random) -> list[Move]:
        """Prefer the requests of candidates and fetches from leaders, and often finish the job."""
        if kind == "deliver":
            pair = chance.choice([*self._responses] or [("A", "B")])
            return [Move(kind, *pair, chance.choice(("", "oldest")))]
        role = {"ask": "candidate", "write": "leader", "fetch": "leader"}.get(kind)
        able = [name for name, me in self._voters.items() if me.role == role]
        node = chance.choice(able or self.names)
        others = chance.sample(self.names.replace(node, ""), len(self.names) // 2)
        if kind == "fetch":
            fates = chance.choices(FATES, k=chance.choice((1, 2)))
            return [Move(kind, others[0], node, fate) for fate in fates]
        if kind == "ask":
            return [Move(kind, node, others[0], chance.choice(FATES))]
        asked = others if kind == "time_out" and chance.random() < 0.6 else []
        return [Move(kind, node), *(Move("ask", node, each) for each in asked)]

    def crash(self, move: Move) -> None:
        """Restart a voter with nothing but its disk."""
        name = move.node
        self.tell(f"{name} crashes, and starts again.")
        self._voters[name] = Voter(name, len(self.names), self._voters[name].disk)
        self._functions[name] = self.code.start()

    def time_out(self, move: Move) -> None:
        """Let a voter start an election."""
        name, me = move.node, self._voters[move.node]
        if me.role != "leader":
            self.tell(f"{name} hears from no leader, and times out.")
            self._call(name, "on_timeout")
            self._requests[name] = self._request(name)
            self._supporters[me.disk.epoch, name].add(name)

    def ask(self, move: Move) -> None:
        """Deliver a voter's latest vote request to another one."""
        _, name, other, _ = move
        if (request := self._requests.get(name)) is None:
            return
        epoch = self._voters[other].disk.epoch
        self.tell(f"{name} asks {other} for its vote in epoch {request.epoch}.", name, other)
        if (request, other) in self._asked:
            self.add("This request has arrived before.")
        self._asked.add((request, other))
        self._call(other, "see_epoch", request.epoch)
        is_eligible = self.part < 3 or self._decide(other, "is_up_to_date", request)
        if is_eligible and self._decide(other, "on_vote_request", request):
            self.tell(f"{other} votes for {name} in epoch {request.epoch}.", other, name)
            self._supporters[request.epoch, name].add(other)
            if epoch > request.epoch:
                self.add(f"{other} itself is already in epoch {epoch}.")
                self._late_votes.add((request.epoch, other))
            self._respond(move, Vote(other, request.epoch, True))
        else:
            self.tell(f"{other} refuses to vote for {name} in epoch {request.epoch}.", other, name)
            self._tell_new_epoch(other, epoch)
            self._respond(move, Vote(other, self._voters[other].disk.epoch, False))

    def write(self, move: Move) -> None:
        """Let a leader append a record."""
        if self._voters[move.node].role == "leader":
            self.tell(f"{move.node} appends {self._append(move.node)}.")

    def fetch(self, move: Move) -> None:
        """Let a voter fetch from one that considers itself the leader."""
        _, name, other, fate = move
        leader, request = self._voters[other], self._request(name)
        if leader.role != "leader":
            return
        end = request.position.end
        self.tell(f"{name} fetches from {other} at offset {end}.", name, other)
        self._see_epoch(other, request.epoch)
        if leader.role != "leader":
            return
        records = self._call(other, "on_fetch", request)
        if records is not None and not self._are_records(records):
            place = self.code.place("on_fetch")
            raise Missing(f"{place} returns {shown(records)}, not a list of records or None.", "")
        if records is not None:
            if fate == "cut" and len(records) > 1:
                self.add("Only one record fits into the response.")
            records = records[: 1 if fate == "cut" else None]
        sent = _content(records)
        self.tell(f"{name} fetches at offset {end}, and {other} responds with {sent}.", other, name)
        if self.part >= 3:
            self._commit(other)
        self._respond(move, Response(other, leader.disk.epoch, request.position, records))

    def deliver(self, move: Move) -> None:
        """Deliver the newest or the oldest response of one voter to another, late or again."""
        _, name, other, fate = move
        if not (responses := self._responses.get((name, other))):
            return
        fetched = [each for each in responses if isinstance(each, Response)]
        response = (fetched or responses)[0] if fate == "oldest" else responses[-1]
        if isinstance(response, Response):
            what = f"response {_content(response.records)} for offset {response.position.end}"
        else:
            what = "vote" if response.is_granted else "refusal"
        if id(response) in self._delivered:
            sentence = f"{name} gets {other}'s {what} from epoch {response.epoch} a second time."
        else:
            sentence = f"{name} gets {other}'s {what} from epoch {response.epoch} only now."
        self.tell(sentence, other, name)
        self._receive(name, response)

    def check_rules(self) -> None:
        """Test the rules about leaders. Those about a follower's log are tested when it changes."""
        for name, me in self._voters.items():
            if me.role != "leader":
                continue
            epoch = me.disk.epoch
            if (first := self._leaders.setdefault(epoch, name)) != name:
                problem = f"Epoch {epoch} has two leaders, {first} and {name}."
                raise Missing(problem, self._election_hint(epoch, first, name))
            for record, commit in self._commits.items():
                if commit.epoch <= epoch and record not in me.disk.log:
                    raise Missing(
                        f"{record} was committed, but the new leader {name} does not have it.",
                        self._loss_hint(name, commit),
                    )

    def settle(self) -> Iterator[Move]:
        """Let the smallest majority elect its most up-to-date voter, and follow it."""
        majority = self.names[: len(self.names) // 2 + 1]
        name = max(majority, key=lambda each: position(self._voters[each].disk.log))
        others = majority.replace(name, "")
        yield from self._elect(name, others)
        if self.part == 1:
            return
        yield Move("write", name)
        for other in others:
            yield from self._catch_up(other, name)
        log = self._voters[name].disk.log
        expect(
            self.part < 3 or self._committed[name] == len(log),
            f"No progress: a majority has the whole log of {name}, but not all is committed.",
            "Does on_fetch keep me.ends up to date? Whose logs does commit_offset count, and how "
            "many does it need?",
        )

    def picture(self) -> list[Node]:
        """Return each voter's role, its disk, and what it has committed as the leader."""
        return [self._node(name, me) for name, me in self._voters.items()]

    def remark(self) -> str:
        """Name the fields that may be typos."""
        fields = listed(sorted(self._own_fields))
        return fields and f"Your code sets {fields}, which is not a given field. Is that a typo?"

    def _node(self, name: str, me: Voter) -> Node:
        if self._damaged_field(me):
            return Node(name, "?", ["", ""], [], 0)
        facts = [f"epoch={me.disk.epoch}", f"voted_for={me.disk.voted_for}"]
        log = [*map(str, me.disk.log)] if self.part > 1 else None
        return Node(name, me.role, facts, log, self._committed[name] if me.role == "leader" else 0)

    def _elect(self, name: str, others: str) -> Iterator[Move]:
        if self._voters[name].role == "leader":
            yield Move("crash", name)
        me = self._voters[name]
        # A voter that is behind learns the current epoch in its first election.
        is_behind = any(self._voters[each].disk.epoch > me.disk.epoch for each in others)
        for _ in range(1 + is_behind):
            yield Move("time_out", name)
            yield from (Move("ask", name, each) for each in others)
            if me.role == "leader":
                return
        if self._supporters[me.disk.epoch, name] >= {*others}:
            hint = "It has enough votes, with its own. What do on_timeout and on_vote do with them?"
        elif self.part < 3:
            hint = "Why does a voter refuse? Each election needs a new epoch, with new votes."
        else:
            hint = "No log of these voters is ahead of the candidate's. Why does one refuse?"
        raise Missing(f"No progress: {name} reaches a majority, but is not elected.", hint)

    def _catch_up(self, name: str, leader: str) -> Iterator[Move]:
        disk = self._voters[name].disk
        earlier: list[list[Record]] = []
        while disk.log not in earlier:
            earlier.append([*disk.log])
            yield Move("fetch", name, leader)
        expect(
            disk.log == self._voters[leader].disk.log,
            f"No progress: {name} keeps fetching, but its log never equals that of {leader}.",
            "Look at the last response. Is it the right one for these two logs, and what does "
            "on_records do with it?",
        )

    def _request(self, name: str) -> Request:
        disk = self._voters[name].disk
        return Request(name, disk.epoch, position(disk.log))

    def _see_epoch(self, name: str, epoch: int) -> None:
        before = self._voters[name].disk.epoch
        self._call(name, "see_epoch", epoch)
        self._tell_new_epoch(name, before)

    def _tell_new_epoch(self, name: str, before: int) -> None:
        if (epoch := self._voters[name].disk.epoch) > before:
            self.add(f"This tells {name} of epoch {epoch}.")

    def _respond(self, move: Move, response: Vote | Response) -> None:
        if move.fate == "lost":
            self.hold_back("The response is lost.")
            return
        self._responses[move.node, move.other].append(response)
        if move.fate == "delayed":
            self.hold_back("The response is delayed.")
        else:
            self._receive(move.node, response)

    def _receive(self, name: str, response: Vote | Response) -> None:
        me = self._voters[name]
        self._delivered.add(id(response))
        self._see_epoch(name, response.epoch)
        if isinstance(response, Vote):
            was_leader = me.role == "leader"
            self._call(name, "on_vote", response)
            if me.role == "leader" and not was_leader:
                self._begin_leading(name)
            return
        before = [*me.disk.log]
        records = None if response.records is None else [*response.records]
        self._call(name, "on_records", response._replace(records=records))
        if me.disk.log != before:
            self._check_log(name, before, response)

    def _begin_leading(self, name: str) -> None:
        self._voters[name].ends = dict.fromkeys(self.names.replace(name, ""), 0)
        self._committed[name] = 0
        if self.part == 1:
            self.add(f"{name} becomes the leader.")
        else:
            self.add(f"{name} becomes the leader, and appends {self._append(name)}.")

    def _append(self, name: str) -> Record:
        disk = self._voters[name].disk
        disk.log.append(record := self.new_record(disk.epoch))
        self._origins[record] = [*disk.log]
        return record

    def _commit(self, name: str) -> None:
        me, start = self._voters[name], self._committed[name]
        end = self.code.offset(self._functions[name], "commit_offset", len(me.disk.log), me)
        self._check_fields(me, "commit_offset")
        if not (records := me.disk.log[start:end]):
            return
        self._committed[name] = end
        self.add(f"{name} commits {listed(records)}.")
        last, hint = records[-1], ""
        if not self._is_majority(sum(last in each.disk.log for each in self._voters.values())):
            hint = (
                f"How many voters had {last} when {name} committed it? Look at commit_offset, and "
                "at what on_fetch stores in me.ends."
            )
        elif last.epoch != me.disk.epoch:
            hint = (
                f"A majority had {last} when {name} committed it in epoch {me.disk.epoch}. Which "
                "record would this majority need, to refuse every candidate that lacks it?"
            )
        for record in records:
            self._commits.setdefault(record, Commit(me.disk.epoch, hint))

    def _check_log(self, name: str, before: list[Record], response: Response) -> None:
        disk, hint = self._voters[name].disk, ""
        if response.position != position(before):
            hint = f"For which log was this response made, and which log did {name} have by then?"
        if disk.log and disk.log != self._origins[last := disk.log[-1]]:
            raise Missing(
                f"The logs disagree: {name} has {_content(disk.log)}, but the leader that wrote "
                f"{last} had {_content(self._origins[last])}.",
                hint or "Do the records continue the follower's log? How can on_fetch tell?",
            )
        if response.epoch < disk.epoch:
            raise Missing(
                f"{name} is in epoch {disk.epoch}, but changes its log for the leader of epoch "
                f"{response.epoch}.",
                "That leader may have been replaced. How can on_records tell?",
            )
        for record in before:
            commit = self._commits.get(record)
            if commit and commit.epoch <= disk.epoch and record not in disk.log:
                raise Missing(
                    f"{record} was committed, but {name} deletes it.",
                    hint or commit.hint or "Which records does a response of None prove wrong?",
                )

    def _election_hint(self, epoch: int, *leaders: str) -> str:
        first, second = (self._supporters[epoch, each] for each in leaders)
        for name, supporters in zip(leaders, (first, second), strict=True):
            if name not in supporters:
                return f"{name} was never a candidate in epoch {epoch}. Why does it lead in it?"
            if not self._is_majority(len(supporters)):
                return (
                    f"Of {len(self.names)} voters, only {listed(sorted(supporters))} voted for "
                    f"{name} in epoch {epoch}. What has on_vote counted, and how many does it need?"
                )
        hint = "What does this voter have to remember, and where?"
        if (epoch, voter := min(first & second)) in self._late_votes:
            hint = "For which epochs does it know its vote?"
        return f"Both leaders count the vote of {voter}. {hint}"

    def _loss_hint(self, name: str, commit: Commit) -> str:
        disk = self._voters[name].disk
        as_candidate = position([each for each in disk.log if each.epoch < disk.epoch])
        supporters = (self._voters[each] for each in self._supporters[disk.epoch, name] - {name})
        if commit.hint and all(position(each.disk.log) <= as_candidate for each in supporters):
            return commit.hint
        return (
            f"Compare the log of {name} before the election with those of its voters. Which of "
            "them should have refused in is_up_to_date?"
        )

    def _is_majority(self, count: int) -> bool:
        return 2 * count > len(self.names)

    def _decide(self, name: str, function: str, request: Request) -> bool:
        result = self.code.decide(self._functions[name], function, self._voters[name], request)
        self._check_fields(self._voters[name], function)
        return result

    def _call(self, name: str, function: str, *arguments: object) -> Any:
        me = self._voters[name]
        epoch = me.disk.epoch
        result = self.code.call(self._functions[name], function, me, *arguments)
        self._check_fields(me, function)
        if me.disk.epoch < epoch:
            raise Missing(
                f"{name} goes back from epoch {epoch} to epoch {me.disk.epoch}.",
                "It could now vote a second time in an epoch. Which messages bring news?",
            )
        return result

    def _check_fields(self, me: Voter, function: str) -> None:
        if damage := self._damaged_field(me):
            field, value, expected = damage
            place = self.code.place(function)
            raise Missing(f"{place} sets {field} to {shown(value)}, not to {expected}.", "")
        if self.steps is not None:
            for prefix, owner in (("me.", me), ("me.disk.", me.disk)):
                added = vars(owner).keys() - owner.__dataclass_fields__.keys()
                self._own_fields |= {prefix + each for each in added}

    def _damaged_field(self, me: Voter) -> tuple[str, object, str] | None:
        """Return a field that the simulation cannot use, its value, and what it should be."""
        if type(disk := getattr(me, "disk", None)) is not Disk:
            return "me.disk", disk, "Disk"
        if me.role not in ROLES:
            return "me.role", me.role, " | ".join(map(repr, ROLES))
        if type(disk.epoch) is not int:
            return "me.disk.epoch", disk.epoch, "int"
        if not self._are_records(log := getattr(disk, "log", None)):
            return "me.disk.log", log, "a list of records that leaders wrote"
        return None

    def _are_records(self, value: object) -> bool:
        try:
            return (
                type(value) is list
                and {Record}.issuperset(map(type, records := cast(list[Any], value)))
                and self._origins.keys() >= {*records}
            )
        except TypeError:  # A record has a field that is not hashable.
            return False


def _content(records: list[Record] | None) -> str:
    return "None" if records is None else f"[{' '.join(map(str, records))}]"
