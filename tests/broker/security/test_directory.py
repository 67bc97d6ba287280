"""The files of `--secure`: created once, private, and renewed when that is necessary."""

import os
import ssl
import stat
from contextlib import suppress
from pathlib import Path

import pytest

from minikafka.broker.config.options import ConfigError
from minikafka.broker.security.client_settings import client_settings
from minikafka.broker.security.directory import SecurityDirectory
from minikafka.cli.client_config import read_client_config
from minikafka.client.options.security_options import security_options_of
from minikafka.hosting.system.files import is_root

from ...support.certificates import Later


@pytest.fixture
def files(tmp_path: Path) -> SecurityDirectory:
    files = SecurityDirectory(tmp_path / "first")
    files.create()
    files.certify(["kafka.example"], ["10.0.0.1", "fe80::1%lo", "Bücher.example."])
    return files


def contents(files: SecurityDirectory) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in files.path.iterdir()}


def shake_hands(node: SecurityDirectory, authority: Path, host: str) -> None:
    """Verify the node's certificate in both roles, as strictly as Python does by default."""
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


@pytest.mark.posix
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
    with pytest.raises(ConfigError, match=r"minikafka certificate 10\.0\.0\.3 --authority "):
        other.certify(["10.0.0.3"])
    SecurityDirectory(other.path, Later(700)).certify(["10.0.0.2"])
    assert [record.levelname for record in caplog.records] == ["WARNING"]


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


@pytest.mark.parametrize("has_key", [True, False])
def test_a_clock_before_the_authority_keeps_the_certificate(files, has_key: bool, caplog):
    if not has_key:
        files.authority_key.unlink()
    before = contents(files)
    SecurityDirectory(files.path, Later(-1100)).certify(["kafka.example"])
    assert contents(files) == before
    assert [record.levelname for record in caplog.records] == ["WARNING"]


def test_a_renewal_by_a_clock_that_is_far_ahead_serves_both_dates(files: SecurityDirectory):
    ahead = SecurityDirectory(files.path, Later(1100))
    ahead.certify(["kafka.example"])
    renewed = contents(files)
    shake_hands(files, files.authority, "kafka.example")
    for each in (files, ahead):
        each.certify(["kafka.example"])
    assert contents(files) == renewed


def test_a_certificate_from_the_future_is_replaced_when_the_clock_is_corrected(files):
    SecurityDirectory(files.path, Later(700)).certify(["kafka.example"])
    files.certify(["kafka.example"])
    shake_hands(files, files.authority, "kafka.example")


@pytest.mark.parametrize("has_key", [True, False])
@pytest.mark.parametrize("order", [1, -1])
def test_a_node_stays_with_a_new_authority(files, tmp_path: Path, has_key: bool, order: int):
    new = SecurityDirectory(tmp_path / "new", Later(1))
    new.create()
    new.certify(["kafka.example"])
    if not has_key:
        files.authority_key.unlink()
    both = [each.authority.read_bytes() for each in (files, new)][::order]
    files.keystore.write_bytes(new.keystore.read_bytes())
    for trusted in (b"".join(both), new.authority.read_bytes()):
        files.authority.write_bytes(trusted)
        files.certify(["kafka.example"], ["interface.example"])
        shake_hands(files, new.authority, "kafka.example")


def test_each_step_of_a_change_of_the_authority_keeps_the_trust(files, tmp_path: Path):
    other, old = SecurityDirectory(tmp_path / "other"), tmp_path / "old.pem"
    files.equip(other, [])
    old.write_bytes(files.authority.read_bytes())
    with pytest.raises(ConfigError):
        other.add_authority()
    files.authority.write_text(old.read_text(), "utf-16", newline="\r\n")  # as PowerShell does
    files.add_authority()
    assert not files.equip(other, [])
    shake_hands(other, old, "localhost")
    assert files.equip(other, [], renew=True)
    shake_hands(other, other.authority, "localhost")
    assert [files.prune_authorities(), files.prune_authorities()] == [1, 0]
    assert not files.equip(other, [])
    shake_hands(other, other.authority, "localhost")
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(other, old, "localhost")


@pytest.mark.skipif(not is_root(), reason="only root can give a file away")
def test_a_file_that_root_renews_belongs_to_the_owner_of_the_folder(files: SecurityDirectory):
    os.chown(files.path, 1234, 1234)
    files.certify(["other.example"])
    assert files.keystore.stat().st_uid == 1234
