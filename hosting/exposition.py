"""Prometheus' text format.

    # HELP kafka_log_log_size size of a replica's log in bytes
    # TYPE kafka_log_log_size gauge
    kafka_log_log_size{partition="0",topic="orders"} 4711

The library `prometheus_client` needs 15 µs for each line, which is too much for thousands of
partitions. So this module uses it only for the metrics of the process.
"""

import asyncio
import os
import time
from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final, cast

from prometheus_client import REGISTRY, CollectorRegistry, Metric, generate_latest
from prometheus_client.multiprocess import MultiProcessCollector
from prometheus_client.registry import Collector

MAX_BLOCK_S: Final = 0.001
"""How long the creation of a page may keep other tasks waiting."""


@dataclass(frozen=True, slots=True, eq=False)
class Family:
    """All samples of one metric. Prometheus' types are counter, gauge and summary."""

    name: str
    kind: str
    meaning: str
    labels: tuple[str, ...] = ()


class Page:
    """The response to a request for metrics."""

    def __init__(self) -> None:
        self._lines: defaultdict[Family, list[str]] = defaultdict(list)
        self._resumed_s = time.perf_counter()

    def add(self, family: Family, value: float, labels: str = "", suffix: str = "") -> None:
        """Add a sample; `labels` is a result of `format_labels`, and a summary has suffixes."""
        self._lines[family].append(f"{family.name}{suffix}{labels} {value}\n")

    def add_row(self, row: Mapping[Family, float], labels: str) -> None:
        """Add samples of several metrics with the same labels."""
        lines = self._lines
        for family, value in row.items():
            lines[family].append(f"{family.name}{labels} {value}\n")

    async def pause(self) -> None:
        """Let other tasks run, if the last pause was more than MAX_BLOCK_S ago."""
        if time.perf_counter() - self._resumed_s > MAX_BLOCK_S:
            await asyncio.sleep(0)
            self._resumed_s = time.perf_counter()

    async def encode(self, *, with_children: bool = False) -> list[bytes]:
        """Return the parts of the page: all metrics, and the library's metrics of this process.

        `with_children` includes those of the other processes in PROMETHEUS_MULTIPROC_DIR.
        """
        parts: list[bytes] = []
        for family, lines in self._lines.items():
            name = family.name
            header = f"# HELP {name} {family.meaning}\n# TYPE {name} {family.kind}\n"
            parts.append((header + "".join(lines)).encode())
            await self.pause()
        registry = REGISTRY
        if with_children and os.path.isdir(os.environ.get("PROMETHEUS_MULTIPROC_DIR", "")):
            registry = CollectorRegistry()
            registry.register(await asyncio.to_thread(_AllProcesses))
        parts.append(generate_latest(registry))
        return parts


class _AllProcesses(Collector):
    """The metrics in the library's files, and those of this process that it does not store."""

    def __init__(self) -> None:
        stored = cast("Collector", MultiProcessCollector(None))
        self._stored = list(stored.collect())

    def collect(self) -> list[Metric]:
        return list({each.name: each for each in (*REGISTRY.collect(), *self._stored)}.values())


def format_labels(**labels: str) -> str:
    """Return labels in Prometheus' format, such as {topic="orders"}."""
    return "{" + ",".join(f'{name}="{_escape(labels[name])}"' for name in sorted(labels)) + "}"


def _escape(text: str) -> str:
    return text.replace("\\", r"\\").replace("\n", r"\n").replace('"', r"\"")
