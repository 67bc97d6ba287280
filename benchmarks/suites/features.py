"""Each feature through the interface that users call, at a usual size and at ten times that size.

The purpose is to find work that grows faster than its input. Everything has its default options,
and each measurement has a new node. A time covers a whole process, including its start, or for the
web UI and the registry all requests to a running server. The CPU time also includes the nodes.

Since a start costs the same at both sizes, the growth of linear work is below 10.
"""

import json
import subprocess
from collections.abc import Callable, Generator, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass, field, replace
from http.client import HTTPConnection
from typing import Any, Final, NamedTuple
from urllib.parse import urlencode, urlsplit

from ..cluster import Cluster
from ..jobs import features as programs
from ..jobs.features import DEAD_LETTERS, GROUP, QUEUE, TOPIC
from ..process import DEADLINE_S, Meter, call, children_cpu_seconds
from ..suite import Case, Effort, Rounds, Suite
from ..targets import FSYNC, Setup

FACTOR: Final = 10


@dataclass
class Scene:
    """What the steps of one measurement share."""

    node: Cluster
    other: Cluster
    """The destination of copies."""
    count: int
    meters: list[Meter] = field(default_factory=list[Meter])
    """Those of the requests to a server, which count instead of the whole step."""

    def command(self, *words: str) -> list[str]:
        """Return a command line of minikafka."""
        return [self.node.target.python.command, *words]

    @property
    def environment(self) -> dict[str, str]:
        """The variables of a command."""
        return self.node.target.python.environment | {"MINIKAFKA_BOOTSTRAP": self.node.bootstrap}


type Step = Callable[[Scene], object]


def _program(function: Callable[..., None]) -> Step:
    return lambda scene: call(scene.node.target.python, function, scene.node.bootstrap, scene.count)


def _command(line: str) -> Step:
    def run(scene: Scene) -> None:
        data_dir = scene.node.nodes[1].data_dir
        words = [each.format(other=scene.other.bootstrap, data=data_dir) for each in line.split()]
        done = subprocess.run(
            scene.command(*words),
            env=scene.environment,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            timeout=DEADLINE_S,
        )
        assert done.returncode == 0, done.stderr

    return run


@contextmanager
def _server(scene: Scene, name: str) -> Generator[Callable[..., Any]]:
    """Run the web UI or the registry, and measure the block; yield a function for requests."""

    def request(path: str, body: object = None) -> Any:
        connection.request("POST" if body else "GET", path, json.dumps(body) if body else None)
        response = connection.getresponse()
        assert response.status == 200, response.read()
        return json.load(response)

    command = scene.command(name, "--listen", "127.0.0.1:0")
    with subprocess.Popen(command, env=scene.environment, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout is not None
            url = next(word for line in process.stdout for word in line.split() if b"://" in word)
            connection = HTTPConnection(urlsplit(url.decode()).netloc, timeout=DEADLINE_S)
            with closing(connection), Meter([process.pid, *scene.node.pids]) as meter:
                yield request
            scene.meters.append(meter)
        finally:
            process.terminate()


def _page(path: str) -> Step:
    def show(scene: Scene) -> None:
        with _server(scene, "ui") as request:
            request(path)

    return show


def _search(scene: Scene) -> None:
    path = f"/api/topics/{TOPIC}/messages?filter=nowhere"
    with _server(scene, "ui") as request:
        page = request(path)
        while page["unread"]:
            page = request(f"{path}&{urlencode(page['previous'])}")


def _register(scene: Scene) -> None:
    with _server(scene, "registry") as request:
        for number in range(scene.count):
            fields = [{"name": f"field_{each}", "type": "string"} for each in range(10)]
            schema = json.dumps({"type": "record", "name": f"Order{number}", "fields": fields})
            request(f"/subjects/orders-{number}/versions", {"schema": schema})


class Feature(NamedTuple):
    """Steps of which the last is measured, and the usual number of the things that they handle."""

    name: str
    count: int
    steps: Sequence[Step]


def _measure(feature: Feature, scene: Scene) -> tuple[float, float]:
    """Return the time and the CPU time of the last step."""
    *preparations, measured = feature.steps
    for step in preparations:
        step(scene)
    before_s = children_cpu_seconds()
    with Meter([*scene.node.pids, *scene.other.pids]) as meter:
        measured(scene)
    if scene.meters:
        return scene.meters[-1].seconds, scene.meters[-1].cpu_s
    return meter.seconds, meter.cpu_s + children_cpu_seconds() - before_s


def _case(feature: Feature) -> Case:
    def at_size(idle: Cluster, count: int) -> tuple[float, float]:
        target = replace(FSYNC, python=idle.target.python)
        with closing(Cluster(target, Setup())) as node, closing(Cluster(target, Setup())) as other:
            node.start()
            other.start()
            return _measure(feature, Scene(node, other, count))

    def measure(idle: Cluster, effort: Effort) -> Rounds:
        count = effort.count(feature.count)
        while True:
            usual_s, usual_cpu_s = at_size(idle, count)
            large_s, large_cpu_s = at_size(idle, FACTOR * count)
            yield {
                "time, s": usual_s,
                "ten times as many, s": large_s,
                "their CPU time, s": large_cpu_s,
                "growth of the CPU time": large_cpu_s / usual_cpu_s,
            }

    return Case(feature.name.format(f"{feature.count:,}"), measure, warm_up_s=None)


TOPICS: Final = _program(programs.create_topics)
WRITTEN_TOPICS: Final = TOPICS, _program(programs.send_to_topics)
READ_TOPICS: Final = *WRITTEN_TOPICS, _program(programs.read_topics)
RECORDS: Final = _program(programs.send)
GROUPS: Final = _program(programs.create_groups)
JOBS: Final = _program(programs.enqueue)
QUEUES: Final = _program(programs.fill_queues)
LETTERS: Final = _program(programs.write_dead_letters)
COPY: Final = _command(f"topic copy {TOPIC} --to {{other}}")
RESEND: Final = _command(f"dead-letters resend {DEAD_LETTERS}")
SEGMENT: Final = f"{{data}}/{TOPIC}-0/{0:020}.log"

FEATURES: Final = [
    Feature(name, count, steps)
    for name, count, *steps in (
        ("create {} topics", 1_000, TOPICS),
        ("delete {} topics", 300, TOPICS, _program(programs.delete_topics)),
        ("delete {} topics one by one", 300, TOPICS, _program(programs.delete_topics_singly)),
        ("a first record to each of {} topics", 150, *WRITTEN_TOPICS),
        ("a group reads {} topics", 150, *READ_TOPICS),
        ("`send` {} records", 20_000, RECORDS),
        ("`until_end`, {} records", 20_000, RECORDS, _program(programs.read_until_end)),
        ("`batches`, {} records", 20_000, RECORDS, _program(programs.read_batches)),
        ("`send_later` {} records", 2_000, _program(programs.send_later)),
        ("{} records in transactions", 2_000, _program(programs.send_in_transactions)),
        ("a share group reads {} records", 5_000, RECORDS, _program(programs.read_shared)),
        ("commit for {} groups", 200, GROUPS),
        ("`enqueue_many` {} jobs", 5_000, JOBS),
        ("a worker runs {} jobs", 5_000, JOBS, _program(programs.work)),
        ("a first job for each of {} queues", 10, QUEUES),
        ("start {} brokers of the test kit", 3, _program(programs.start_brokers)),
        ("`topic list`, {} topics", 300, TOPICS, _command("topic list")),
        ("`topic copy`, {} records", 20_000, RECORDS, COPY),
        ("`log dump`, {} records", 20_000, RECORDS, _command(f"log dump --records {SEGMENT}")),
        ("`group list`, {} groups", 200, GROUPS, _command("group list")),
        ("`group describe`, {} topics", 150, *READ_TOPICS, _command(f"group describe {GROUP}")),
        ("`queue list`, {} queues", 10, QUEUES, _command("queue list")),
        ("`queue show`, {} jobs", 10_000, JOBS, _command(f"queue show {QUEUE}")),
        ("`queue jobs`, {} jobs", 10_000, JOBS, _command(f"queue jobs {QUEUE} --search 17")),
        ("`dead-letters list`, {}", 2_000, LETTERS, _command(f"dead-letters list {DEAD_LETTERS}")),
        ("`dead-letters resend`, {}", 2_000, LETTERS, RESEND),
        ("web UI: {} topics", 300, TOPICS, _page("/api/topics")),
        ("web UI: {} groups", 200, GROUPS, _page("/api/groups")),
        ("web UI: search {} records", 20_000, RECORDS, _search),
        ("registry: register {} schemas", 100, _register),
    )
]  # fmt: skip

SUITE: Final = Suite(
    "features",
    [replace(FSYNC, name="minikafka", command=None)],
    [*map(_case, FEATURES)],
    touches_memory=False,
)
