"""The files of `--secure`: created once, private, and renewed when that is necessary."""

import ssl
import stat
from contextlib import suppress
from pathlib import Path

import pytest

from minikafka.broker.config.options import ConfigError
from minikafka.broker.runtime.process import WallClock
from minikafka.broker.security.client_settings import client_settings
from minikafka.broker.security.directory import SecurityDirectory
from minikafka.cli.client_config import read_client_config
from minikafka.client.options.security_options import security_options_of


class Later(WallClock):
    def __init__(self, days: int) -> None:
        self.days = days

    def now_ms(self) -> int:
        return super().now_ms() + self.days * 86_400_000


@pytest.fixture
def files(tmp_path: Path) -> SecurityDirectory:
    files = SecurityDirectory(tmp_path / "first")
    files.create()
    files.certify(["kafka.example"], ["10.0.0.1", "fe80::1%lo", "Bücher.example."])
    return files


def contents(files: SecurityDirectory) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in files.path.iterdir()}


def shake_hands(node: SecurityDirectory, authority: Path, host: str) -> None:
    """Verify the node's certificate in both roles, as strictly as Python 3.13 does."""
    server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=authority)
    client = ssl.create_default_context(cafile=authority)
    for context in server, client:
        context.verify_mode = ssl.CERT_REQUIRED
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        context.load_cert_chain(node.keystore)
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    sides = client.wrap_bio(down, up, server_hostname=host), server.wrap_bio(up, down, True)
    for side in sides:
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    for side in sides:
        side.do_handshake()


@pytest.mark.parametrize(
    "host", ["kafka.example", "10.0.0.1", "bücher.example", "localhost", "::1"]
)
def test_a_certificate_passes_strict_verification(files: SecurityDirectory, host: str):
    shake_hands(files, files.authority, host)


def test_files_are_private_and_a_restart_changes_none(files: SecurityDirectory):
    before = contents(files)
    assert {stat.S_IMODE(path.stat().st_mode) for path in files.path.iterdir()} == {0o600}
    files.create()
    files.certify(["kafka.example"])
    assert contents(files) == before


@pytest.mark.parametrize(("host", "days"), [("other.example", 0), ("kafka.example", 700)])
def test_a_new_host_or_a_near_end_changes_only_the_certificate(files, host: str, days: int):
    before = contents(files)
    SecurityDirectory(files.path, Later(days)).certify([host])
    assert [name for name, old in before.items() if contents(files)[name] != old] == ["node.pem"]


def test_a_new_authority_keeps_the_passwords_and_replaces_the_certificate(files):
    password = files.first_user.read_bytes()
    files.authority.unlink()
    files.create()
    files.certify(["kafka.example"])
    shake_hands(files, files.authority, "kafka.example")
    assert files.first_user.read_bytes() == password


def test_another_node_gets_no_key_of_the_authority(files, tmp_path: Path, caplog):
    other = SecurityDirectory(tmp_path / "other")
    files.equip(other, ["10.0.0.2", "*.example"])
    assert contents(other).keys() == {"ca.pem", "node.pem", "cluster.secret", "first-user"}
    other.certify(["10.0.0.2", "a.example"], ["172.17.0.1"])
    shake_hands(other, files.authority, "10.0.0.2")
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(other, files.authority, "kafka.test")
    with pytest.raises(ConfigError, match=r"minikafka certificate 10\.0\.0\.3"):
        other.certify(["10.0.0.3"])
    SecurityDirectory(other.path, Later(700)).certify(["10.0.0.2"])
    assert [record.levelname for record in caplog.records] == ["WARNING"]
    with pytest.raises(ConfigError):
        SecurityDirectory(other.path, Later(800)).certify(["10.0.0.2"])


def test_the_files_of_another_cluster_are_not_replaced(files, tmp_path: Path):
    other, before = SecurityDirectory(tmp_path / "other"), contents(files)
    other.create()
    with pytest.raises(ConfigError):
        other.equip(files, ["10.0.0.2"])
    assert contents(files) == before


@pytest.mark.parametrize("name", ["ca.pem", "ca.key"])
def test_a_damaged_authority_is_reported(files: SecurityDirectory, name: str):
    (files.path / name).write_text("-----BEGIN")
    with pytest.raises(ConfigError):
        files.certify(["other.example"])


def test_a_damaged_key_of_the_node_is_replaced_or_reported(files, tmp_path: Path):
    other = SecurityDirectory(tmp_path / "other")
    files.equip(other, [])
    for each in (files, other):
        data = bytearray(each.keystore.read_bytes())
        data[90] = ord("A" if data[90] != ord("A") else "B")  # Within the private number.
        each.keystore.write_bytes(data)
    files.certify([])
    shake_hands(files, files.authority, "localhost")
    with pytest.raises(ConfigError, match=r"node\.pem has a damaged key"):
        other.certify([])


def test_a_missing_authority_is_not_replaced_silently(files, caplog):
    files.authority.unlink()
    files.create()
    assert f"{files.authority} is missing" in caplog.text


def test_both_files_for_clients_keep_any_password(files: SecurityDirectory):
    settings = client_settings("a:1", str(files.authority), "me", 'a"b\\c 암호')
    files.write_settings(settings)
    for path in files.client_properties, files.java_properties:
        found = read_client_config(str(path)).properties
        assert security_options_of(found) == security_options_of(settings)
