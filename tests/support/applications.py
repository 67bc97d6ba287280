"""The example applications, and the programs in the guide to FastAPI."""

import json
import re
from contextlib import closing
from pathlib import Path

import confluent_kafka

from .checkout import ROOT
from .waiting import DEADLINE_S

INVOICES = ROOT / "tutorials/demos/invoices"
SHOP = ROOT / "tutorials/demos/shop"
STATES = ["accepted", "charged", "confirmed"]
GUIDE = (ROOT / "docs/fastapi.md").read_text()
TOPIC_SHOP = ROOT / "tutorials/demos/topic_shop"


def write_the_guide(directory: Path) -> None:
    """Save each program of the guide under the name in its first line."""
    for source, name in re.findall(r"(?s)```py\n(# (\w+\.py)\n.*?)```", GUIDE):
        (directory / name).write_text(source)


def states_in_events(servers: str, order_count: int) -> dict[int, list[str]]:
    """Read the shop's events as another team would, until so many orders are confirmed."""
    states, ids = dict[int, list[str]](), set[bytes]()
    config = {
        "bootstrap.servers": servers,
        "group.id": "warehouse",
        "auto.offset.reset": "earliest",
    }
    with closing(confluent_kafka.Consumer(config)) as consumer:
        consumer.subscribe(["orders"])
        while sum("confirmed" in each for each in states.values()) < order_count:
            record = consumer.poll(DEADLINE_S)
            if (event_id := dict(record.headers())["id"]) not in ids:
                ids.add(event_id)
                states.setdefault(int(record.key()), []).append(json.loads(record.value())["state"])
    return states
