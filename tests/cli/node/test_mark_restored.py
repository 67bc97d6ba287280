"""`mark-restored` with real nodes and a Schema Registry; tests/sim has the running clients."""

import shutil

import pytest

from minikafka.testing.broker import Broker, BrokerFailed

from ...support.registries import numbered, registry_of

pytestmark = pytest.mark.slow


@pytest.mark.long_except("0")
@pytest.mark.parametrize("saved_schemas", [0, 2])
async def test_no_schema_id_is_given_twice(minikafka, tmp_path, saved_schemas):
    ids: list[int] = []

    async def register(name: str, count: int) -> None:
        with Broker(data_dir=tmp_path / name) as broker:
            for _ in range(count):
                async with registry_of(broker) as api:
                    ids.append(await api.register(f"s{len(ids)}", numbered(len(ids))))

    await register("original", saved_schemas)
    for name in ("first", "second"):
        shutil.copytree(tmp_path / "original", tmp_path / name)
    await register("original", 2)
    for name in ("first", "second"):
        assert minikafka("mark-restored", str(tmp_path / name)).status == 0
        await register(name, 2)
        assert ids[-1] == ids[-2] + 1
        assert not (tmp_path / name / "restored").exists()
    assert len(set(ids)) == len(ids)


def test_a_wrong_directory_a_running_node_and_a_damaged_marker_are_refused(minikafka, tmp_path):
    assert minikafka("mark-restored", str(tmp_path)).status == 2
    with Broker(data_dir=tmp_path):
        assert minikafka("mark-restored", str(tmp_path)).status == 1
    assert minikafka("mark-restored", str(tmp_path)).status == 0
    marker = tmp_path / "restored"
    marker.write_text("0" + marker.read_text()[1:])
    with pytest.raises(BrokerFailed, match="mark-restored"), Broker(data_dir=tmp_path):
        pass
