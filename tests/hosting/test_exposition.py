"""Prometheus' text format: the official parser reads any label."""

import asyncio

import pytest

from minikafka.broker.metrics import families
from minikafka.hosting import exposition
from minikafka.hosting.exposition import Page, format_labels

from ..broker.metrics.pages import Samples


@pytest.mark.parametrize("name", ["plain", 'a"b', "a\\b", "a\nb", "주문", "{}", 'x="y",', ""])
async def test_labels_are_escaped(name):
    page = Page()
    page.add(families.GROUP_LAG, 7, format_labels(consumergroup=name, topic="t"))
    samples = Samples(b"".join(await page.encode()).decode())
    assert samples.value("kafka_consumergroup_lag", consumergroup=name, topic="t") == 7


async def test_a_page_has_the_metrics_of_the_process():
    assert Samples(b"".join(await Page().encode()).decode()).value("process_cpu_seconds_total") > 0


async def test_other_tasks_run_while_a_page_is_created(monkeypatch):
    monkeypatch.setattr(exposition, "MAX_BLOCK_S", 0)
    page, turns = Page(), list[str]()
    asyncio.get_running_loop().call_soon(turns.append, "another task")
    await page.pause()
    assert turns


def test_every_metric_has_a_name_of_its_own():
    names = [family.name for family in families.all_families()]
    assert len(names) == len({*names}) > 40
