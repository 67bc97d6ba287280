"""Senders and workers of the previous release and of this version share a queue."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import pytest

from minikafka.protocol.peer_release import PREVIOUS_RELEASE
from minikafka.tasks import Job, Queue
from minikafka.testing import Broker, Queues

from ..support.releases import environment_of
from ..support.waiting import DEADLINE_S, block_until

PROGRAM = (sys.executable, Path(__file__).with_name("queue_program.py"))
COMMAND = Path(sys.executable).with_name("minikafka")
KINDS = ("quick",) * 30 + ("delayed", "rejected", "removed", "old", "new") + ("slow",) * 4
SHORT_SESSIONS = [
    f"-cgroup.share.{bound}{name}"
    for bound in ("", "min.")
    for name in ("session.timeout.ms=5000", "heartbeat.interval.ms=500")
]


class Deployment:
    """The programs of both versions, and the jobs that they have sent."""

    def __init__(self, directory: Path, environments: dict[str, dict[str, str]]) -> None:
        self.sent: list[str] = []
        self._directory = directory
        self._environments = environments
        for version in environments:
            (directory / version).touch()

    @contextmanager
    def worker(self, version: str) -> Iterator[subprocess.Popen[bytes]]:
        """Run a worker during a `with` block."""
        with self._start(version, "work") as process:
            try:
                yield process
            finally:
                process.kill()

    def send_until_retried_by(self, version: str) -> None:
        """Send jobs until a worker of this version has failed at a further one."""
        before = len(self.attempts("failed", version))
        block_until(lambda: self.send() or len(self.attempts("failed", version)) > before)

    def send(self) -> None:
        """Let a sender of each version enqueue jobs of all kinds, at the same time."""
        with ExitStack() as stack:
            senders = []
            for version in self._environments:
                names = [f"{kind}-{number}" for number, kind in enumerate(KINDS, len(self.sent))]
                senders.append(stack.enter_context(self._start(version, "send", *names)))
                self.sent += names
            assert [each.wait(DEADLINE_S) for each in senders] == [0, 0]

    def operate(self, version: str, verb: str, *arguments: str) -> None:
        """Run `minikafka queue` of this version."""
        environment = os.environ | self._environments[version]
        command = [COMMAND, "queue", verb, "mixed", *arguments]
        subprocess.run(command, cwd=self._directory, env=environment, check=True)

    def attempts(self, outcome: str, *versions: str) -> dict[str, int]:
        """Return the number of the last attempt with this outcome, by the name of its job."""
        texts = [(self._directory / each).read_text() for each in versions]
        rows = [line.split() for text in texts for line in text.split("\n")[:-1]]
        return {name: int(attempt) for name, found, attempt in rows if found == outcome}

    def wait_for(self, *kinds: str) -> None:
        """Wait until all jobs of these kinds are done."""

        def missing() -> set[str]:
            done = self.attempts("done", "old", "new")
            return {name for name in self.sent if name.startswith(kinds) and name not in done}

        block_until(lambda: not missing(), missing)

    def _start(self, version: str, *arguments: str) -> subprocess.Popen[bytes]:
        environment = os.environ | self._environments[version] | {"VERSION": version}
        return subprocess.Popen([*PROGRAM, *arguments], cwd=self._directory, env=environment)


@pytest.mark.slow
@pytest.mark.long_except("True-new")
@pytest.mark.parametrize(
    ("share", "broker_version"), [(True, "old"), (True, "new"), (False, "new")]
)
def test_an_upgrade_and_its_rollback_lose_no_job(share, broker_version, tmp_path):
    versions = {"old": environment_of(PREVIOUS_RELEASE, tmp_path), "new": {}}
    with ExitStack() as stack:
        broker = stack.enter_context(Broker(*SHORT_SESSIONS, environment=versions[broker_version]))
        common = {"MINIKAFKA_BOOTSTRAP": broker.bootstrap_servers, "SHARE": str(share)}
        both = Deployment(tmp_path, {name: each | common for name, each in versions.items()})
        leaving = stack.enter_context(both.worker("old"))
        both.send_until_retried_by("old")
        for last, version in ("old", "new"), ("new", "old"):
            coming = stack.enter_context(both.worker(version))
            both.send_until_retried_by(version)
            leaving.kill()
            leaving = coming
            both.wait_for("quick", "slow", "delayed", version)
            done = both.attempts("done", version)
            assert max(done[name] for name in both.attempts("failed", last)) > 1
        both.wait_for("removed")
        leaving.terminate()
        assert leaving.wait(DEADLINE_S) == 0
        stack.enter_context(both.worker("new"))
        both.wait_for("quick", "slow", "delayed", "old", "new")

        def dead() -> set[str]:
            return {Job.parse(e.value).args[0] for e in Queues(broker).dead_letters(Queue("mixed"))}

        rejected = {name for name in both.sent if name.startswith("rejected")}
        block_until(lambda: dead() >= rejected)
        assert dead() == rejected


@pytest.mark.long
@pytest.mark.parametrize(
    ("staying", "leaving", "share"), [("old", "new", True), ("new", "old", False)]
)
def test_workers_of_both_versions_obey_a_pause_and_a_cancellation(
    staying, leaving, share, tmp_path
):
    """The commands are those of the version that leaves; the other one has to drop the job."""
    versions = {"old": environment_of(PREVIOUS_RELEASE, tmp_path), "new": {}}
    with ExitStack() as stack:
        broker = stack.enter_context(Broker(*SHORT_SESSIONS))
        stack.enter_context(Queues(broker))
        queue = Queue("mixed", share=share)
        common = {"MINIKAFKA_BOOTSTRAP": broker.bootstrap_servers, "SHARE": str(share)}
        both = Deployment(tmp_path, {name: each | common for name, each in versions.items()})
        workers = {version: stack.enter_context(both.worker(version)) for version in versions}
        for version in versions:
            both.send_until_retried_by(version)
        both.operate(leaving, "pause")
        block_until(lambda: all(both.attempts("paused", version) for version in versions))
        cancelled, *others = jobs = [Job.create("work", [f"quick-later{n}"]) for n in range(30)]
        queue.enqueue_many(jobs)
        both.operate(leaving, "cancel", cancelled.id)
        workers[leaving].terminate()
        assert workers[leaving].wait(DEADLINE_S) == 0
        assert both.attempts("done", *versions).keys().isdisjoint(job.args[0] for job in jobs)
        both.operate(leaving, "resume")
        both.sent += [job.args[0] for job in others]
        both.wait_for("quick", "slow", "delayed", staying)
        stored = partial(broker.records, queue.names.topic)
        block_until(lambda: cancelled.envelope not in [each.value for each in stored()])
        assert cancelled.args[0] not in both.attempts("done", *versions)
