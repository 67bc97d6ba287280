"""`minikafka user` adds, lists and deletes users, and reads passwords as people save them."""

import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from minikafka.cli.admin.user import read_password
from minikafka.testing.broker import Broker

from ...support.commands import Command, run_process
from ...support.waiting import block_until


def test_users_are_added_listed_and_deleted(
    minikafka: Command, broker: Broker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("MINIKAFKA_BOOTSTRAP", broker.bootstrap_servers)
    file = tmp_path / "password"
    file.write_text("secret\n")
    assert run_process("user", "add", "alice", stdin=b"secret\n") == (0, "saved user alice\n", "")
    options = ("--mechanism", "scram-sha-512", "--iterations", "8192")
    assert minikafka("user", "add", "bob", "--password-file", str(file), *options).status == 0
    listed = minikafka("user", "list", "-o", "json").out.splitlines()
    assert [tuple(json.loads(each).values()) for each in listed] == [
        ("alice", "SCRAM-SHA-256", 4096),
        ("alice", "SCRAM-SHA-512", 4096),
        ("bob", "SCRAM-SHA-512", 8192),
    ]
    status, out, err = minikafka("user", "delete", "alice", "bob", "carol")
    assert (status, out) == (1, "deleted user alice\ndeleted user bob\n")
    assert "carol" in err


@pytest.mark.posix
def test_a_terminal_is_asked_twice(minikafka: Command, broker: Broker, monkeypatch) -> None:
    import pty

    answers = ["secret", "typo", "secret", "secret"]
    monkeypatch.setattr("click.termui.hidden_prompt_func", lambda _: answers.pop(0))
    keyboard, terminal = pty.openpty()
    with os.fdopen(keyboard), os.fdopen(terminal) as stdin:
        monkeypatch.setattr(sys, "stdin", stdin)
        outcome = minikafka("user", "add", "alice", "-b", broker.bootstrap_servers)
    assert (outcome.status, outcome.out, answers) == (0, "saved user alice\n", [])


@pytest.mark.parametrize("rest", [["secret"], ["--password", "secret"], ["--password=secret"]])
def test_a_password_is_no_argument_and_is_not_repeated(minikafka: Command, rest: list[str]) -> None:
    outcome = minikafka("user", "add", "alice", *rest)
    assert outcome.status == 2
    assert "--password-file" in outcome.err
    assert "secret" not in outcome.err


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("text", ["pä ss", "pä ss\n", "\r\npä ss\r\n \r\n", "pä ss\r"])
def test_a_password_file_may_have_any_encoding_and_line_end(text: str, encoding: str) -> None:
    assert read_password(text.encode(encoding)) == "pä ss"


@pytest.mark.parametrize(
    "content", [b"\n", b"secret\nsecret\n", b"secret \r\n", b"secret\xe4", b"secret\0", b"s" * 5000]
)
def test_a_file_without_one_password_is_refused(minikafka, tmp_path: Path, content: bytes) -> None:
    file = tmp_path / "password"
    file.write_bytes(content)
    outcome = minikafka("user", "add", "alice", "--password-file", str(file))
    assert outcome.status == 2
    assert str(file) in outcome.err
    assert "secret" not in outcome.err.replace(str(file), "")


@pytest.fixture
def secured(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Broker]:
    monkeypatch.chdir(tmp_path)
    with Broker("--secure", "--flush=os", data_dir=tmp_path / "data") as broker:
        monkeypatch.setenv("MINIKAFKA_CLIENT_CONFIG", "data/security/client.properties")
        yield broker


@pytest.mark.slow
def test_a_second_user_takes_over_from_the_first(minikafka: Command, secured: Broker) -> None:
    assert minikafka("user", "add", "shop", "--to", "shop") == (0, "saved user shop\n", "")
    assert minikafka("acl", "add", "--user", "shop", "--producer", "--topic", "a").status == 0
    assert Path("shop/client.properties").stat().st_mode & 0o777 == 0o600
    assert minikafka("user", "add", "new", "--acls-of", "shop", "--to", "shop").err == ""
    assert minikafka("topic", "create", "a", "--client-config", "shop/java.properties").status == 0
    again = minikafka("user", "add", "new", "--to", "shop")
    assert (again.status, again.err.partition(":")[0]) == (0, "warning")

    before = Path("shop/client.properties").read_text()
    assert minikafka("user", "add", "bad", "--to", "shop", "--acls-of", "typo").status == 1
    assert minikafka("user", "add", "bad", "--to", "shop/ca.pem/below").status == 1
    assert minikafka("user", "add", "bad", "--to", "data/security").status == 2
    assert "bad" not in minikafka("user", "list").out
    assert Path("shop/client.properties").read_text() == before


@pytest.mark.slow
def test_other_accounts_can_read_only_the_authority(minikafka: Command, secured: Broker) -> None:
    Path("private").mkdir(0o700)
    umask = os.umask(0o077)
    try:
        assert minikafka("user", "add", "shop", "--to", "private/users/shop").status == 0
    finally:
        os.umask(umask)
    paths = Path("private"), *Path("private").rglob("*")
    assert {each.name: each.stat().st_mode & 0o777 for each in paths} == {
        "private": 0o700,
        "users": 0o755,
        "shop": 0o755,
        "ca.pem": 0o644,
        "client.properties": 0o600,
        "java.properties": 0o600,
    }


@pytest.mark.slow
def test_the_last_super_user_stays_and_can_get_a_new_password(minikafka, secured: Broker) -> None:
    users = minikafka("user", "list")
    assert len(users.out.splitlines()) == 3
    assert minikafka("user", "delete", "admin").status == 1
    assert minikafka("user", "list") == users
    Path("forgotten").write_text("forgotten")
    assert minikafka("user", "add", "admin", "--password-file", "forgotten").status == 0
    assert minikafka("user", "list").status == 1
    block_until(lambda: "--cluster-secret-file" in secured.log)
    secret = ("--cluster-secret-file", "data/security/cluster.secret")
    assert minikafka("user", "add", "admin", "--to", "data/security", *secret).status == 0
    secured.stop()
    secured.start()
    assert minikafka("user", "list") == users
