"""The window of a share partition, with golden scripts: commands, and their effects indented.

limits LOCKS DELIVERIES [dead-letters] [no-renew]    a lock lasts 100 ms
fetch MEMBER MAX_RECORDS       the log has records below offset 1000
ack MEMBER 0-4=accept 5-6=gap,reject
close MEMBER | time MS | gap FIRST-LAST | log-start OFFSET
dead-letters                   all are written
store | restart                a restart continues with what is stored
show
"""

from pathlib import Path

from minikafka.broker.share.state import ShareState
from minikafka.broker.share.window import Limits, ShareCounters, Window
from minikafka.protocol.errors import Refusal

from ...support.golden import Scene, scenes

TYPES = ("gap", "accept", "release", "reject", "renew", "unknown")


def span(run):
    return f"{run.first_offset}-{run.end_offset - 1}"


def offsets(text):
    first, last = text.split("-")
    return int(first), int(last)


class Player:
    def __init__(self):
        self.now_ms = 0
        self.state = ShareState(0, start_offset=0)
        self.window = Window(0, (), Limits(100, 5, 100), ShareCounters())

    def play(self, line):
        command, *words = line.split()
        effects = getattr(self, command.replace("-", "_"))(*words) or ()
        return [line, *(f"  {each}" for each in effects)]

    def limits(self, locks, deliveries, *flags):
        can_renew, has_dead_letters = "no-renew" not in flags, "dead-letters" in flags
        self.window.limits = Limits(int(locks), int(deliveries), 100, can_renew, has_dead_letters)

    def fetch(self, member, max_records):
        offer = self.window.offer(int(max_records), 1000)
        if offer is None:
            return ["nothing"]
        runs = self.window.acquire(member, offer.first_offset, offer.end_offset, self.now_ms)
        return [f"{span(run)} delivery {run.status.delivery_count}" for run in runs]

    def ack(self, member, *words):
        pairs = (word.split("=") for word in words)
        batches = [(*offsets(at), list(map(TYPES.index, types.split(",")))) for at, types in pairs]
        result = self.window.acknowledge(member, batches, self.now_ms)
        return [result.error_code.name] if isinstance(result, Refusal) else self.returned(result)

    def returned(self, returned):
        return [
            f"{span(run)} {'given up' if is_given_up else 'back'}: {cause.value}"
            for run, cause, is_given_up in returned
        ]

    def close(self, member):
        return self.returned(self.window.release_all(member))

    def time(self, now_ms):
        self.now_ms = int(now_ms)
        return self.returned(self.window.expire(self.now_ms))

    def gap(self, text):
        first, last = offsets(text)
        self.window.skip([(first, last + 1)])

    def log_start(self, offset):
        return [f"{self.window.follow_log_start(int(offset))} unfinished"]

    def dead_letters(self):
        runs = self.window.dead_letters()
        self.window.finish_dead_letters(runs, 1000)
        return [f"{span(run)} {'rejected' if run.status.is_rejected else 'limit'}" for run in runs]

    def store(self):
        changes = self.window.take_changes()
        self.state = self.state.updated(self.window.start_offset, changes)
        return [f"{first}-{last} {state.name} {count}" for first, last, state, count in changes]

    def restart(self):
        state = self.state
        self.window = Window(state.start_offset, state.batches, self.window.limits, ShareCounters())

    def show(self):
        runs = (f"{span(run)} {run.status.state.name}" for run in self.window.runs)
        return [", ".join([f"start {self.window.start_offset}", *runs])]


@scenes(Path(__file__).with_name("window.txt"))
def test_a_window(scene: Scene) -> None:
    player = Player()
    commands = [line for line in scene.text.splitlines() if not line.startswith(" ")]
    scene.check("\n".join(text for line in commands for text in player.play(line)))


def test_only_a_claim_gets_reserved_records_and_only_available_ones_in_the_window():
    window = Window(10, (), Limits(100, 5, 100), ShareCounters())
    window.reserved_offset = 20
    assert (window.offer(5, 20), window.offer(5, 1000)) == (None, (20, 25, False))
    window.acquire("other", 20, 25, 0)
    claimed = window.claimable([-1, 9, 11, 12, 17, 22, 110, 2**62], 1000)
    assert [span(run) for run in window.acquire_each("holder", claimed, 0)] == ["11-12", "17-17"]
    assert window.claimable([11, 13, 15], 15) == [13]
    assert window.offer(1, 1000).first_offset == 25
    window.reserved_offset = 0
    assert window.offer(1, 1000).first_offset == 10
