"""What a command imports, and how it runs its coroutine."""

import asyncio
import signal
import subprocess
import sys

import pytest

from minikafka.cli import command


@pytest.mark.usefixtures("sighup")
@pytest.mark.parametrize("name", ["SIGTERM", "SIGHUP"])
@pytest.mark.posix
def test_a_signal_cancels_the_work_and_a_second_one_does_not_stop_its_clean_up(
    name: str,
) -> None:
    number = signal.Signals[name]
    events: list[str] = []

    async def work() -> None:
        has_arrived = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, has_arrived.set)
        signal.raise_signal(number)
        try:
            await asyncio.Event().wait()
        finally:
            events.append("cancelled")
            signal.raise_signal(number)
            signal.raise_signal(signal.SIGUSR1)  # The loop handles signals in their order.
            await has_arrived.wait()
            events.append("cleaned up")

    with pytest.raises(KeyboardInterrupt):
        command.run_until_terminated(work(), ends_by_signal=False)
    assert events == ["cancelled", "cleaned up"]


WORKER = "worker.dispatcher worker.handler tasks.queue tasks.worker"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "unused"),
    [
        ("topic list", "copying broker client.producer client.consumer"),
        ("group list", "broker client.producer client.consumer"),
        ("produce", "copying broker client.consumer"),
        ("consume", "copying broker client.producer"),
        ("queue list", f"copying broker {WORKER}"),
        ("dead-letters list", f"copying broker {WORKER}"),
    ],
)
def test_a_command_imports_only_what_it_uses(name: str, unused: str) -> None:
    program = "import sys; from minikafka.cli import main; main.run(); print(*sys.modules)"
    output = subprocess.check_output([sys.executable, "-c", program, *name.split(), "--help"])
    packages = [*unused.split(), "testing", "cli.log", "client.blocking"]
    assert not {f"minikafka.{each}" for each in packages} & set(output.decode().split())


@pytest.mark.slow
@pytest.mark.skipif(sys.version_info < (3, 15), reason="lazy imports need Python 3.15")
def test_the_admin_client_loads_its_requests_for_groups_on_first_use() -> None:
    program = "import sys; from minikafka import AdminClient; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert "minikafka.client.admin" in loaded
    assert not [each for each in loaded if "group" in each and each.startswith("minikafka")]
