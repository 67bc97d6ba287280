"""A script that runs with a release and with this version, against an empty broker.

It prints a JSON object with the exit status and the output of each command.
"""

import json
from contextlib import redirect_stdout
from tempfile import TemporaryFile

from minikafka.cli import main
from minikafka.tasks import Job, Queue

COMMANDS = (
    "api",
    "config list",
    "config explain retention.ms",
    "cluster-info --quorum",
    "topic create orders",
    "topic create orders --partitions 2",
    "topic create --unknown-option",
    "topic alter orders --partitions 5",
    "topic list",
    "topic describe orders --segments",
    "topic describe missing",
    "consume minikafka-queue.mail --max 1 --group billing",
    "group list",
    "group describe billing",
    "group describe missing",
    "group config billing",
    "group delete billing",
    "queue list",
    "queue show mail",
    "queue jobs mail",
    "queue pause mail",
    "queue resume mail",
    "queue purge mail --yes",
    "queue delete mail --yes",
    "topic delete orders",
    "events",
)


def run(command: str) -> dict[str, object]:
    """Run a command in this process, because to start one for each would take much longer."""
    with TemporaryFile("w+", encoding="utf-8") as output:
        with redirect_stdout(output):
            status = main.run([*command.split(), "-o", "json"])
        output.seek(0)
        return {"status": status, "rows": [json.loads(line) for line in output]}


if __name__ == "__main__":
    Queue("mail", partitions=1, enqueue_timeout_s=60).enqueue_many([Job.create("welcome", [7])])
    print(json.dumps({command: run(command) for command in COMMANDS}))
