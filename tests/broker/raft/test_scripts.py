"""Plays the scripts in `scripts/` on real Raft state machines; its README explains their notation.

The World checks the guarantees of Raft after every step, so a script cannot show a violation.
"""

import itertools
from pathlib import Path

from minikafka.broker.raft.messages import (
    NO_NODE,
    UNKNOWN_OFFSET,
    Append,
    RaftFetchRequest,
    SaveVote,
    VoteRequest,
    VoteResponse,
)
from minikafka.broker.raft.records import ControllerElected, VoterPinned, VoterRemoved

from ...support.golden import scenes
from .raft_world import World, pins

SCRIPTS = Path(__file__).with_name("scripts")
INDENT = "    "


class NoChance:
    """Replaces a node's generator: lower ids time out first, and voters are asked in turn."""

    def __init__(self, node_id):
        self._node_id = node_id
        self._turns = itertools.count()

    def randrange(self, limit):
        return limit * self._node_id // 6

    def choice(self, voters):
        return voters[next(self._turns) % len(voters)]


class Stage(World):
    """A World that writes down what happens. Each `do_` method is a command of the scripts."""

    def __init__(self, voters, initial_records):
        self.lines, self.shown, self.slow, self.held, self.parked = [], {}, set(), set(), []
        self.hides_idle_fetches = False
        super().__init__(voters, slow_disks=True, initial_records=initial_records)
        self.batches_in_answer = 1

    def play(self, command, *words):
        """Run a command, deliver all messages that may pass, and return the lines of output."""
        self.lines = []
        getattr(self, f"do_{command}")(*(int(each) if each.isdigit() else each for each in words))
        self.settle()
        return self.lines

    def do_timeout(self, *node_ids):
        self.now_ms += 2000
        for each in node_ids:
            self.tick(each)

    def do_tick(self, node_id):
        self.now_ms = max(self.now_ms, self.raft(node_id).deadline_ms())
        self.tick(node_id)

    def do_wait(self, ms):
        self.hides_idle_fetches = True
        self.run(ms)
        self.hides_idle_fetches = False

    def do_propose(self, node_id, value):
        node = self.nodes[node_id]
        self.perform(node, node.raft.propose(value, (value,)))

    do_isolate = World.isolate
    do_heal = World.heal
    do_start = World.boot

    def do_crash(self, node_id):
        self.crash(node_id)
        del self.shown[node_id]

    def do_hold(self, *links):
        self.held |= set(links)

    def do_pass(self, link):
        message = next(each for each in self.parked if link_of(each) == link)
        self.parked.remove(message)
        self.hand_over(message)

    def do_release(self):
        self.held.clear()
        self.wire, self.parked = self.parked, []

    def do_slow(self, node_id):
        self.slow.add(node_id)

    def do_flush(self, node_id):
        self.slow.remove(node_id)
        self.finish_write(node_id)

    def do_fill(self, node_id):
        self.nodes[node_id].is_full = True

    def do_free(self, node_id):
        self.nodes[node_id].is_full = False

    def do_wipe(self, node_id):
        self.wipe(node_id, f"disk-{node_id}b")

    def do_admit(self, node_id):
        self.admit(self.leader(), node_id)

    def do_logs(self):
        for node in self.nodes.values():
            records = [f"{name_of(each.value)}@{each.epoch}" for each in node.disk.records]
            if node.raft is not None:
                records.insert(node.raft.log.high_watermark, "|")
            self.lines.append(" ".join([f"node {node.id}:", *records]))

    def random_of(self, node_id):
        return NoChance(node_id)

    def perform(self, node, effects):
        self.note_state(node)
        super().perform(node, effects)
        for value in list(node.outcomes):
            outcome = node.outcomes.pop(value)
            self.lines.append(f"node {node.id} answers the proposal of {value}: {outcome}")
        if node.writes and node.id not in self.slow:
            self.finish_write(node.id)

    def note_state(self, node):
        raft = node.raft
        leader = f" of {raft.leader_id}" if raft.state.value == "follower" else ""
        state = f"{raft.state.value}{leader} in epoch {raft.epoch}"
        if self.shown.get(node.id) != state:
            self.shown[node.id] = state
            self.lines.append(f"node {node.id} is {state}")

    def written(self, node):
        write = node.writes[-1]
        if isinstance(write, SaveVote):
            candidate = write.vote.candidate
            what = f"epoch {write.vote.epoch}"
            what += f" and its vote for {candidate.node_id}" if candidate else ""
            text = "" if write.is_trial else f"saves {what}"
        elif isinstance(write, Append):
            text = f"appends {names_in(write.batches)}"
        else:
            text = f"truncates its log to offset {write.offset}"
        if node.is_full:
            text = "cannot write, because its disk is full"
        if text:
            self.lines.append(f"node {node.id} {text}")
        return super().written(node)

    def apply(self, node, high_watermark):
        records = node.disk.records[len(node.applied) : high_watermark]
        names = " ".join(f"{name_of(each.value)}@{each.epoch}" for each in records)
        self.lines.append(f"node {node.id} commits {names}")
        super().apply(node, high_watermark)

    def deliver(self):
        message = self.wire.pop(0)
        if link_of(message) in self.held:
            self.parked.append(message)
        else:
            self.hand_over(message)

    def hand_over(self, message):
        is_lost = self.raft(message.to) is None or (message.source, message.to) in self.cuts
        if not (self.hides_idle_fetches and is_idle_fetch(message.content)):
            text = f"{message.source} > {message.to}  {describe(message.content)}"
            self.lines.append(f"{text} (lost)" if is_lost else text)
        self.wire.insert(0, message)
        super().deliver()


def link_of(message):
    return f"{message.source}>{message.to}"


def name_of(value):
    match value:
        case ControllerElected():
            return "begin"
        case VoterPinned():
            return f"+{value.directory_id}"
        case VoterRemoved():
            return f"-voter-{value.voter_id}"
    return value


def names_in(batches):
    return " ".join(f"{name_of(value)}@{batch.epoch}" for batch in batches for value in batch.data)


def is_idle_fetch(content):
    if isinstance(content, VoteRequest | VoteResponse):
        return False
    return isinstance(content, RaftFetchRequest) or not (content.batches or content.diverging)


def describe(content):
    epoch = f"epoch {content.epoch}"
    match content:
        case VoteRequest(is_pre_vote=is_pre_vote, end=end):
            kind = "pre-vote" if is_pre_vote else "vote"
            return f"{kind}? {epoch}, log ends at {end.offset}@{end.epoch}"
        case VoteResponse(is_pre_vote=is_pre_vote, is_granted=is_granted):
            kind = "pre-vote" if is_pre_vote else "vote"
            return f"{kind} {'granted' if is_granted else 'refused'}, {epoch}"
        case RaftFetchRequest(end=end):
            return f"fetch? {epoch}, log ends at {end.offset}@{end.epoch}"
    if content.leader_id == NO_NODE:
        return f"no leader known, {epoch}"
    if end := content.diverging:
        return f"logs diverge, {epoch}: its records up to epoch {end.epoch} end at {end.offset}"
    if content.high_watermark == UNKNOWN_OFFSET:
        return f"the leader is {content.leader_id}, {epoch}"
    records = names_in(content.batches) or "no records"
    return f"{records}, {epoch}, high watermark {content.high_watermark}"


def stage_for(words):
    """Return the World for `cluster COUNT [with known disks] [led by NODE]`."""
    count = int(words[1])
    stage = Stage(count, pins(count) if "disks" in words else ())
    stage.wire.clear()
    if "led" in words:
        stage.play("timeout", words[-1])
        stage.play("wait", "200")
    return stage


@scenes(*sorted(SCRIPTS.glob("*.txt")))
def test_script(scene):
    stage, lines = None, []
    for line in scene.text.splitlines():
        if line.startswith(INDENT):
            continue
        lines.append(line)
        if line.startswith("cluster"):
            stage = stage_for(line.split())
        elif line and not line.startswith("--"):
            lines += (INDENT + each for each in stage.play(*line.split()))
    scene.check("\n".join(lines))


def test_the_index_lists_every_script_with_its_sentence():
    index = (SCRIPTS / "README.md").read_text()
    for file in SCRIPTS.glob("*.txt"):
        title = file.read_text().partition("\n")[0].removeprefix("# ")
        assert f"| [{file.stem}]({file.name}) | {title} |" in index
