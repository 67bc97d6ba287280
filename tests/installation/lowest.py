"""Use each dependency once, in an environment with its lowest allowed version (`make lowest`).

The environment has only what users install, so this is a script and not a test of pytest.
"""

import json
import os
import subprocess
import sys
import tempfile
from decimal import Decimal
from pathlib import Path
from urllib.request import ProxyHandler, build_opener
from uuid import UUID

MINIKAFKA = str(Path(sys.executable).with_name("minikafka"))
TIMEOUT_S = 60
CODECS = ("gzip", "snappy", "lz4", "zstd")

LOST_WRITE = """\
{"i":0,"proc":0,"type":"invoke","f":"send","ts_mono":0,"value":[["send","t","a"]]}
{"i":1,"proc":0,"type":"ok","f":"send","ts_mono":1,"value":[["send","t",[0,"a"]]]}
"""
PROGRESS_BAR = """
from minikafka.cli.terminal.progress_reporter import progress_reporter
with progress_reporter() as reporter:
    reporter.say("hello")
    reporter.progress("records", 1, 2)
"""


def run(command: str, stdin: str = "", status: int = 0, **variables: str) -> str:
    """Run a command of minikafka, check its exit status, and return its output."""
    done = subprocess.run(
        [MINIKAFKA, *command.split()],
        input=stdin,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
    )
    assert done.returncode == status, done
    assert "Traceback" not in done.stderr, done
    return done.stdout


def check_command_line() -> None:
    """click: help, which loads all commands, and wrong usage of each kind."""
    assert "serve" in run("--help")
    for wrong in ("", "topic lst", "serve --prot 1", "topic create a --partitions 0"):
        run(wrong, status=2)


def check_node(directory: str) -> None:
    """uvloop, msgpack, crc32c, cramjam, h11, prometheus-client, aiohttp and markdown-it-py."""
    addresses = [f"--{name}=127.0.0.1:0" for name in ("listen", "metrics", "ui")]
    command = [MINIKAFKA, "serve", "--data-dir", directory, *addresses]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as node:
        try:
            ready = node.stdout.readline().replace(",", "").split()
            clients, metrics = (ready[ready.index(name) + 1] for name in ("clients", "metrics"))
            page = node.stdout.readline().split()[-1].partition("#")[0]
            for codec in CODECS:
                run(f"produce orders --compression {codec} -b {clients}", codec * 100)
            values = run(f"consume orders --exit-at-end -b {clients}").split()
            assert values == [codec * 100 for codec in CODECS], values
            words = {"COMP_LINE": "minikafka topic describe or", "COMP_END": "or"}
            completion = {"_MINIKAFKA_COMPLETE": "bash_complete", "MINIKAFKA_BOOTSTRAP": clients}
            # Completion gives up after two seconds, which a busy machine may need.
            assert any("orders" in run("", **words, **completion) for _ in range(5))
            assert 'topic="orders"' in get(f"http://{metrics}/metrics")
            assert "<h1" in get(f"{page}tutorials/1")
        finally:
            node.terminate()
    assert node.returncode == 0


def check_security() -> None:
    """cryptography."""
    assert "admin" in run(f"run --secure -- {MINIKAFKA} user list")


def check_registry() -> None:
    """avro, jsonschema, referencing, grpcio-tools, protobuf and googleapis-common-protos."""
    from minikafka.registry.formats.parsing import parse

    imports = 'syntax = "proto3"; import "google/type/date.proto"; option java_package = "a";'
    for kind, text, payload, expected in (
        ("AVRO", '{"type":"array","items":"int"}', b"\2\2\0", "[1]"),
        ("JSON", '{"items":{"$ref":"#"}}', b"[]", "[]"),
        ("PROTOBUF", imports + "message A { int32 b = 1; }", b"\0\x08\1", '{"b": 1}'),
    ):
        schema = parse(kind, text, ())
        assert schema.problems(schema) == []
        assert schema.decode(payload) == expected
        assert schema.encoder()(json.loads(expected)) == payload


def check_typed_values() -> None:
    """pydantic."""
    from minikafka.serializers import json_deserializer_for, json_serializer_for

    kind, value = dict[UUID, set[Decimal]], {UUID(int=7): {Decimal("1.10")}}
    assert json_deserializer_for(kind)(json_serializer_for(kind)(value)) == value


def check_drawing(directory: str) -> None:
    """webencodings, matplotlib, and rich, which needs a terminal."""
    history, picture = Path(directory, "history.jsonl"), Path(directory, "found.png")
    history.write_text(LOST_WRITE, "utf-16")
    run(f"check {history} --drained --picture {picture}", status=1)
    assert picture.read_bytes().startswith(b"\x89PNG")
    screen, terminal = os.openpty()
    subprocess.run([sys.executable, "-P", "-c", PROGRESS_BAR], stdout=terminal, check=True)
    assert b"hello" in os.read(screen, 4096)


def get(url: str) -> str:
    """Return the body of a successful response."""
    with build_opener(ProxyHandler({})).open(url, timeout=TIMEOUT_S) as response:
        return response.read().decode()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        check_command_line()
        check_node(f"{scratch}/data")
        check_security()
        check_registry()
        check_typed_values()
        check_drawing(scratch)
    print("minikafka works with the lowest versions")
