"""Each release has a recording, and the command that writes one refuses what it must."""

import re
import tarfile
from pathlib import Path

import pytest

from minikafka import __version__

from ..support.checkout import ROOT
from ..support.releases import LATEST, RELEASES, STORED, commit_of, recorded_in
from .archives import pack
from .record.nodes import ARCHIVES
from .record.release import CannotRecord, check_version, record, surface_to_keep


def surface_with(*options: str) -> str:
    return "".join(f"{each}: default 1\n" for each in options)


def store(stored: Path, surface: str, *versions: str) -> None:
    (stored / "surface.txt").write_text(surface)
    (stored / "intended_breaks.txt").touch()
    for version in versions:
        (stored / version).mkdir()
        (stored / version / "manifest.json").touch()


def test_each_earlier_version_in_the_changelog_has_a_recording():
    changelog = (ROOT / "CHANGELOG.md").read_text()
    versions = set(re.findall(r"^## (\d+\.\d+\.\d+)\s", changelog, re.MULTILINE))
    assert versions - {__version__} <= set(RELEASES), "see `make record-release`"


@pytest.mark.parametrize("version", ["0.9.0", "0.10.0rc1"])
def test_a_recorded_version_and_a_pre_release_are_refused(version, tmp_path):
    store(tmp_path, surface_with(), "0.9.0")
    check_version("0.10.0", tmp_path)
    with pytest.raises(CannotRecord, match=version):
        check_version(version, tmp_path)


@pytest.mark.parametrize("tag", ["no-such-tag", "", "--all"])
def test_an_unknown_tag_is_refused(tag, tmp_path):
    with pytest.raises(CannotRecord):
        record(tag, tmp_path)


def test_the_surface_of_the_highest_version_is_kept_unless_it_breaks_the_other(tmp_path):
    less, latest, more = surface_with(), surface_with("old.ms"), surface_with("old.ms", "new.ms")
    store(tmp_path, latest, "0.9.0", "0.10.0")
    assert surface_to_keep("0.11.0", more, tmp_path) == more
    assert surface_to_keep("0.9.1", less, tmp_path) == latest
    with pytest.raises(CannotRecord, match=r"old\.ms"):
        surface_to_keep("0.11.0", less, tmp_path)
    with pytest.raises(CannotRecord, match=r"new\.ms"):
        surface_to_keep("0.9.1", more, tmp_path)


def test_a_name_that_the_manual_does_not_show_is_not_kept(tmp_path):
    store(tmp_path, surface_with("a.ms", "b.ms"), "0.9.0")
    assert surface_to_keep("0.10.0", surface_with("a.ms", "? b.ms"), tmp_path) == surface_with(
        "a.ms"
    )


def test_a_release_may_break_only_what_is_listed_as_intended(tmp_path):
    store(tmp_path, surface_with("a.ms", "b.ms"), "0.9.0")
    (tmp_path / "intended_breaks.txt").write_text("a.ms: removed\n")
    assert surface_to_keep("0.10.0", surface_with("b.ms"), tmp_path) == surface_with("b.ms")
    with pytest.raises(CannotRecord, match=r"0\.9\.0:\n  b\.ms: removed$"):
        surface_to_keep("0.10.0", surface_with(), tmp_path)


def test_an_archive_has_only_data_directories_without_owners_and_random_bytes(tmp_path):
    for name in ("a/meta.properties", "a/reserved-space", "b/meta.properties", "cache/file"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(b"data")
    pack(tmp_path, tmp_path / "archive.tar.gz")
    with tarfile.open(tmp_path / "archive.tar.gz") as tar:
        assert {(each.uid, each.uname) for each in tar} == {(0, "")}
        assert {each.name: tar.extractfile(each).read() for each in tar if each.isfile()} == {
            "a/meta.properties": b"data",
            "a/reserved-space": bytes(4),
            "b/meta.properties": b"data",
        }


@pytest.mark.long
def test_a_refused_release_leaves_no_files(tmp_path):
    store(tmp_path, surface_with("removed.ms"), "0.1.0")
    with pytest.raises(CannotRecord, match=r"removed\.ms"):
        record(commit_of(LATEST), tmp_path)
    names = {each.name for each in tmp_path.iterdir()}
    assert names == {"0.1.0", "surface.txt", "intended_breaks.txt"}
    assert (tmp_path / "surface.txt").read_text() == surface_with("removed.ms")


@pytest.mark.long
@pytest.mark.heavy
def test_the_latest_release_can_be_recorded_again(tmp_path):
    store(tmp_path, surface_with(), "0.1.0")
    assert record(commit_of(LATEST), tmp_path) == recorded_in(tmp_path)[-1] == LATEST
    assert (tmp_path / LATEST / "commit").read_text().strip() == commit_of(LATEST)
    archives = {each.name for each in (tmp_path / LATEST).glob("*.tar.gz")}
    assert archives == {f"{name}.tar.gz" for name in (*ARCHIVES, "queues")}
    assert (tmp_path / "surface.txt").read_text() == (STORED / "surface.txt").read_text()
