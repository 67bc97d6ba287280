"""Running the coroutine of a command."""

import asyncio
import signal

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
