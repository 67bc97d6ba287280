"""Members of a consumer group, each in a process of its own, so that a notebook can kill one.

group = GroupMembers(broker.bootstrap_servers, "orders")
group.start("ann")       start a consumer of confluent-kafka
print(group.wait())      wait until all members have partitions after this change
group.kill("ann")
group.picture()          which member read which partition, and when
"""

import subprocess
import sys
import threading
import time
import uuid
from collections.abc import Callable
from importlib import import_module
from typing import Any, Final, Self

from ...hosting.system.processes import ChildProcess, on_end_of_input
from .classroom import BLUE, GREEN, GREY, ORANGE, RED

SESSION_TIMEOUT_MS: Final = 2000
HEARTBEAT_INTERVAL_MS: Final = 300
DEADLINE_S: Final = 30.0
COLORS: Final = (BLUE, ORANGE, GREEN)


class GroupMembers:
    """Consumer processes that share the partitions of a topic, and the events of this group."""

    def __init__(self, bootstrap_servers: str, topic: str) -> None:
        self.events: list[tuple[float, str, str, list[int]]] = []
        """What happened so far: time in seconds, member, event and partitions."""
        self.partitions: dict[str, list[int]] = {}
        """The partitions of each member."""
        self._waiting: set[str] = set()
        """Members that have no new partitions since the last change."""
        self._arguments = [bootstrap_servers, f"group-{uuid.uuid4()}", topic]
        self._processes: dict[str, ChildProcess] = {}
        self._started_s = time.monotonic()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def start(self, member: str) -> None:
        """Start a member."""
        process = ChildProcess(
            ["-P", "-m", __name__, *self._arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            encoding="utf-8",
        )
        self._processes[member] = process
        self._change(member, "starts")
        threading.Thread(target=self._read_events, args=(member, process), daemon=True).start()

    def leave(self, member: str) -> None:
        """Let a member leave the group and exit."""
        process = self._processes.pop(member)
        self._change(member, "leaves")
        _end(process)

    def kill(self, member: str) -> None:
        """Kill a member."""
        process = self._processes.pop(member)
        process.kill()
        self._change(member, "is killed")
        _end(process)

    def close(self) -> None:
        """Let all members leave."""
        for member in list(self._processes):
            self.leave(member)

    def wait(self) -> str:
        """Wait until each member has joined again after the last change.

        Returns a text with the time that this took, and the partitions of each member.
        """
        began_s = time.monotonic()
        while self._waiting and time.monotonic() - began_s < DEADLINE_S:
            time.sleep(0.02)
        return f"{time.monotonic() - began_s:.1f} s later: {dict(sorted(self.partitions.items()))}"

    def picture(self) -> Any:
        """Return a figure with a row for each partition; colours are the members that read it."""
        pyplot: Any = import_module("matplotlib.pyplot")
        events = list(self.events)
        end_s = events[-1][0] + 1
        rows = sorted({each for *_, partitions in events for each in partitions})
        colors = dict(zip(dict.fromkeys(member for _, member, *_ in events), COLORS, strict=False))
        figure, axes = pyplot.subplots(figsize=(9, 1.2 + 0.5 * len(rows)))
        for number, (moment_s, member, event, partitions) in enumerate(events):
            if event == "gets":
                until_s = (time_s for time_s, other, *_ in events[number + 1 :] if other == member)
                width_s = next(until_s, end_s) - moment_s
                for each in partitions:
                    axes.barh(each, width_s, left=moment_s, color=colors[member], height=0.8)
            elif event != "loses":
                color = RED if event == "is killed" else GREY
                axes.axvline(moment_s, color=color, linestyle=":")
                text = f"{member}\n{event}"
                axes.text(moment_s + 0.05, len(rows) - 0.4, text, fontsize=8, color=colors[member])
        axes.set(xlabel="seconds", ylabel="partition", yticks=rows, xlim=(0, end_s))
        axes.set_ylim(-0.5, len(rows) + 0.3)
        axes.spines[["right", "top"]].set_visible(False)
        figure.tight_layout()
        pyplot.close(figure)
        return figure

    def _change(self, member: str, event: str) -> None:
        self._record(member, event, [])
        self.partitions = {each: self.partitions.get(each, []) for each in self._processes}
        self._waiting = set(self._processes)

    def _record(self, member: str, event: str, partitions: list[int]) -> None:
        self.events.append((time.monotonic() - self._started_s, member, event, partitions))

    def _read_events(self, member: str, process: ChildProcess) -> None:
        assert process.stdout is not None
        with process.stdout as lines:
            for line in lines:
                event, *numbers = line.split()
                if member in self._processes:  # It reports a loss when it leaves, too.
                    partitions = [int(each) for each in numbers]
                    self._record(member, event, partitions)
                    self.partitions[member] = partitions if event == "gets" else []
                    self._waiting -= {member} if event == "gets" else set()


def _end(process: ChildProcess) -> None:
    """Close the input of a member, so that it exits."""
    assert process.stdin is not None
    process.stdin.close()
    process.wait()


def run_member(bootstrap_servers: str, group: str, topic: str) -> None:
    """Run a member until stdin closes, and print the partitions that it gets and loses."""
    confluent_kafka: Any = import_module("confluent_kafka")
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": bootstrap_servers,
            "group.id": group,
            "session.timeout.ms": SESSION_TIMEOUT_MS,
            "heartbeat.interval.ms": HEARTBEAT_INTERVAL_MS,
            "partition.assignment.strategy": "range",
            "log_level": 0,
        }
    )

    def report(event: str) -> Callable[[Any, Any], None]:
        def print_event(_consumer: Any, partitions: Any) -> None:
            print(event, *(each.partition for each in partitions))

        return print_event

    consumer.subscribe([topic], on_assign=report("gets"), on_revoke=report("loses"))
    is_closed = threading.Event()
    on_end_of_input(is_closed.set)
    while not is_closed.is_set():
        consumer.poll(0.1)
    consumer.close()


if __name__ == "__main__":
    sys.stdout = open(1, "w", buffering=1, encoding="utf-8")  # noqa: SIM115 (flushes each line)
    run_member(*sys.argv[1:])
