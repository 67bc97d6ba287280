"""Follows the manual on three machines, while a program sends and processes jobs."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import httpx
import pytest

from minikafka import UnknownAuthority, WrongCredentials, read_client_config
from minikafka.broker.metrics.families import CERTIFICATE_EXPIRY
from minikafka.sync import AdminClient

from ..support.waiting import DEADLINE_S, block_until
from .machines import (
    ADMIN,
    OPERATIONS,
    UPGRADING,
    Machines,
    new_machines,
    section,
)

SENDER = """
from datetime import timedelta
from shop import charge
charge.enqueue("waiting")
charge.using(run_after=timedelta(seconds=1)).enqueue("delayed")
"""

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def machines(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machines]:
    with new_machines(tmp_path_factory.mktemp("production"), 3, umask=0o022) as machines:
        machines.follow_text(section("The node"), machines.roots)
        machines.follow("Prepare the machines")
        machines.follow("Start with three nodes")
        machines.follow_text(section("Set up")[section("Set up").index("```sh\nexport") :])
        yield machines


def test_the_queue_runs_jobs_on_three_replicas(machines: Machines):
    machines.order("apples")
    machines.wait_for("apples")
    assert len(machines.settings()["bootstrap.servers"].split(",")) == 3
    with AdminClient.from_config(machines.settings(ADMIN)) as admin:
        assert {len(p.replicas) for t in admin.describe_topics() for p in t.partitions} == {3}


def test_each_node_has_its_metrics_at_its_own_address(machines: Machines):
    for root in machines.roots:
        url = f"http://{root.name}:{machines.ports[9404]}/metrics"
        assert CERTIFICATE_EXPIRY.name in httpx.get(url, timeout=DEADLINE_S, trust_env=False).text


def test_a_restore_has_the_unfinished_jobs_and_repeats_no_other(machines: Machines):
    def dead_letters() -> list[str]:
        return machines.run("minikafka dead-letters list orders -o json").splitlines()

    machines.wait_for()  # The worker creates the topic of the dead letters.
    machines.run_in_shop("import shop; shop.charge.enqueue('bad')")
    block_until(dead_letters)
    machines.wait_for()
    machines.run("systemctl stop shop-worker")
    machines.run_in_shop(SENDER)
    finished, letters = {*machines.jobs("done")}, dead_letters()
    machines.follow("Back up three nodes")
    machines.wait_for("waiting", "delayed")

    machines.run("systemctl stop shop-worker")
    machines.run("minikafka queue delete orders --yes")
    for file in ("done", "acknowledged"):
        (machines.shop / file).unlink()
    machines.follow("Restore three nodes")
    machines.wait_for("waiting", "delayed")
    assert finished.isdisjoint(machines.jobs("done"))
    assert dead_letters() == letters


def test_an_upgrade_loses_no_job(machines: Machines):
    machines.follow("Steps", UPGRADING)
    machines.wait_for()


def error_with(settings: dict[str, str]) -> type[Exception] | None:
    try:
        with AdminClient.from_config(settings):
            return None
    except (UnknownAuthority, WrongCredentials) as error:
        return type(error)


def test_rotations_lose_no_job_and_end_the_old_secrets(machines: Machines, tmp_path: Path):
    shop, admin = machines.settings(), machines.settings(ADMIN)
    old_authority = {"ssl.ca.location": shutil.copy(shop["ssl.ca.location"], tmp_path)}
    machines.follow("The password of a program", OPERATIONS)
    machines.follow("The password of admin", OPERATIONS)
    for root in machines.roots:
        block_until(lambda root=root: admin["sasl.password"] not in (root / ADMIN).read_text())
    block_until(lambda: error_with(shop) is error_with(admin) is WrongCredentials)
    machines.wait_for()

    before = set(machines.certificates())
    machines.follow("Certificates", OPERATIONS)
    block_until(lambda: before.isdisjoint(machines.certificates()))
    machines.follow("The authority", OPERATIONS)
    block_until(lambda: error_with(machines.settings() | old_authority) is UnknownAuthority)
    machines.wait_for()

    machines.follow("The cluster secret", OPERATIONS)  # All connections are new afterwards.
    machines.wait_for()


def test_the_secret_of_any_node_gives_admin_a_new_password(machines: Machines):
    files = "/var/lib/minikafka/security"
    for root in machines.roots:  # Two of them forward the request to the controller.
        options = f"--to {files} --cluster-secret-file {files}/cluster.secret"
        machines.run(f"minikafka user add admin {options}", root)
        block_until(lambda root=root: error_with(read_client_config(root / ADMIN)) is None)
