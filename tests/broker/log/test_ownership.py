"""Root leaves no file in a data directory that the node's user cannot open."""

import asyncio
import os
from pathlib import Path

import pytest

from minikafka.broker.log.files import Files
from minikafka.cli import main
from minikafka.cli.inspect.doctor import Status, machine_findings
from minikafka.hosting.system.files import is_root

from ..in_process import batch_of, serving

pytestmark = pytest.mark.skipif(not is_root(), reason="only root can give a file away")
OWNER = (1234, 5678)


def owners(directory: Path) -> set[tuple[int, int]]:
    return {(each.stat().st_uid, each.stat().st_gid) for each in directory.rglob("*")}


@pytest.fixture
def data_dir(tmp_path: Path) -> Path:
    """The directory of another user, in which root has run a node."""

    async def fill() -> None:
        async with serving(tmp_path / "node") as node:
            await node.create("orders")
            for value in (b"first", b"second", b"third"):
                await node.produce("orders", batch_of(value))

    os.chown(tmp_path, *OWNER)
    asyncio.run(fill())
    return tmp_path / "node"


@pytest.mark.parametrize("is_volume_of_root", [False, True])
@pytest.mark.parametrize(
    "words",
    ["log repair {}/orders-0", "log repair --skip {}/orders-0", "recover-quorum --rejoin {}"],
)
def test_all_files_keep_their_owner(data_dir, words, is_volume_of_root):
    (segment,) = data_dir.glob("orders-0/*.log")
    segment.write_bytes(segment.read_bytes().replace(b"second", b"broken"))
    if is_volume_of_root:
        os.chown(data_dir, 0, OWNER[1])
    before = set(data_dir.rglob("*"))
    assert main.run([each.format(data_dir) for each in words.split()]) == 0
    assert set(data_dir.rglob("*")) - before
    assert owners(data_dir) == {OWNER}


def test_an_existing_file_is_not_given_away(tmp_path):
    (tmp_path / "file").touch()
    os.chown(tmp_path, *OWNER)
    Files().open(str(tmp_path / "file"), create=True).close()
    assert (tmp_path / "file").stat().st_uid == 0


def test_nothing_in_a_shared_directory_is_given_away(data_dir):
    data_dir.chmod(0o1777)
    Files().make_directory(str(data_dir / "new"))
    assert (data_dir / "new").stat().st_uid == 0


def test_doctor_names_the_files_that_root_has_left(data_dir):
    def warnings() -> list[str]:
        findings = machine_findings(str(data_dir))
        return [
            each[-1] for each in findings if (each.check, each.status) == ("owner", Status.WARN)
        ]

    assert warnings() == []
    (segment,) = data_dir.glob("orders-0/*.log")
    os.chown(segment, 0, 0)
    (warning,) = warnings()
    assert segment.name in warning
    assert f"chown -R 1234:5678 {data_dir}" in warning
