"""The options that both worker commands have, and the errors that end such a command."""

from dataclasses import dataclass, field
from typing import Final

from ...client.consumer import GroupProtocol
from ...client.options.address import ClusterOptions
from ...hosting.addresses import Address, host_and_port, is_loopback
from ...worker import STOP_TIMEOUT_S, Concurrency, Inline, Processes, Tasks, Threads, slots_of

MAX_TIMEOUT_S: Final = 7 * 24 * 3600


class WrongUsage(Exception):
    """An option is invalid, or does not fit the queue; the command exits with status 2."""


class ServiceFailed(Exception):
    """The workers cannot start or continue; the command exits with status 1."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceOptions:
    """The command-line options of a worker; None stands for one that was not given."""

    cluster: ClusterOptions = field(default_factory=ClusterOptions)
    concurrency: Concurrency | None = None
    max_in_flight: int | None = None
    stop_timeout_s: float = STOP_TIMEOUT_S
    group_protocol: GroupProtocol | None = None
    session_timeout_s: float | None = None
    metrics: Address | None = None
    log_format: str | None = None
    log_level: str | None = None

    def concurrency_or(self, default: Concurrency) -> Concurrency:
        """Return the chosen concurrency, or the default; raises WrongUsage."""
        concurrency = self.concurrency or default
        if self.max_in_flight is not None and self.max_in_flight < (slots := slots_of(concurrency)):
            raise WrongUsage(f"--max-in-flight must be at least {slots}, the calls at once")
        return concurrency

    def check_session_timeout(self, protocol: str) -> None:
        """Raise WrongUsage if --session-timeout is below 1 s, or the group is not a classic one."""
        if (timeout_s := self.session_timeout_s) is None:
            return
        if protocol != "classic":
            raise WrongUsage(
                "--session-timeout needs a classic group: set the group config "
                f"{protocol}.session.timeout.ms instead"
            )
        if timeout_s < 1:
            raise WrongUsage(f"--session-timeout must be at least 1 s, not {timeout_s:g}")


def chosen_concurrency(
    threads: int | None,
    processes: int | None,
    tasks: int | None = None,
    inline: bool = False,
    *,
    max_jobs_per_process: int | None = None,
) -> Concurrency | None:
    """Return the concurrency that an option selects, or None; raises WrongUsage."""
    counts = ((Tasks, tasks), (Threads, threads), (Processes, processes))
    chosen: list[Concurrency] = [kind(count) for kind, count in counts if count]
    chosen += [Inline()] if inline else []
    if len(chosen) > 1:
        names = " and ".join(f"--{type(each).__name__.lower()}" for each in chosen)
        raise WrongUsage(f"use only one of {names}")
    if max_jobs_per_process is not None:
        if not processes:
            raise WrongUsage("--max-jobs-per-process needs --processes")
        return Processes(processes, max_jobs_per_process=max_jobs_per_process)
    return chosen[0] if chosen else None


def metrics_address(text: str | None, is_insecure: bool) -> Address | None:
    """Parse the HOST:PORT of --metrics; None if it is not given.

    Raises WrongUsage if it is invalid, or if it is not a loopback address and `is_insecure` is
    False.
    """
    if text is None:
        return None
    try:
        host, port = host_and_port(text, "--metrics")
    except ValueError as error:
        raise WrongUsage(str(error)) from error
    if not is_loopback(host) and not is_insecure:
        raise WrongUsage(
            f"other machines can read metrics on {host} without a password; add --insecure-listen "
            "to allow it"
        )
    return host, port
