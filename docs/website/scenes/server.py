"""Answers the requests of a scene's page, with the code behind the server of the web UI.

The page sends messages instead of HTTP requests. The paths are those of `ui/server.py`, as far as
the scenes need them, and this one:

    POST /api/scene/KIND            prepare the cluster for a `partition` or for the `flow`

A reply is {"id", "status", "text"}. Before it, a stream has a reply {"id", "event", "text"} for
each of its values. `text` is JSON.
"""

import asyncio
import json
import traceback
from collections.abc import AsyncGenerator
from contextlib import aclosing
from typing import Any, Final
from urllib.parse import parse_qsl, urlsplit

from ....client.admin import AdminClient, NewTopic
from ....client.errors import KafkaError
from ....ui.changing import ClusterChanger
from ....ui.flow.control import FlowControl
from ....ui.groups import GroupReader
from ....ui.health import HealthReader
from ....ui.live import LiveReader
from ....ui.reading import ClusterReader, Fields
from ....ui.records import RecordReader, parse_query
from ....ui.topics import TopicReader
from .simulation import NODE_IDS, SimulatedNodes, Simulation

TOPIC: Final = "orders"
FIRST_RECORDS: Final = 3


class Server:
    """A simulation, and the web UI as one of its processes."""

    def __init__(self) -> None:
        self.simulation = simulation = Simulation()
        self._process = simulation.loop.new_process("127.0.2.1", "ui")
        self._reader = reader = ClusterReader(simulation.bootstrap)
        self._nodes = SimulatedNodes(simulation)
        self._health = HealthReader(reader)
        self._topic_reader = TopicReader(reader)
        self._group_reader = GroupReader(reader)
        self._records = RecordReader(reader)
        self._changer = ClusterChanger(reader)
        self._live = LiveReader(reader, self._changer)
        self._flow = FlowControl(reader, self._changer, is_allowed=True)
        self._requests: dict[int, asyncio.Task[None]] = {}
        self._replies: list[Fields] = []

    def request(self, request_id: int, method: str, url: str, body: str = "{}") -> None:
        """Start a request; `advance` returns its replies. `body` is a JSON object."""
        task = self._process.create_task(self._answer(request_id, method, url, body))
        task.add_done_callback(lambda _: self._requests.pop(request_id))
        self._requests[request_id] = task

    def cancel(self, request_id: int) -> None:
        """End a stream, if it still runs."""
        if (task := self._requests.get(request_id)) is not None:
            task.cancel()

    def advance(self, seconds: float) -> str:
        """Let simulated time pass, and return the new replies as a JSON array."""
        self.simulation.advance(seconds)
        replies, self._replies = self._replies, []
        return json.dumps(replies)

    async def _answer(self, request_id: int, method: str, url: str, body: str) -> None:
        address = urlsplit(url)
        route = [method, *address.path.split("/")[2:]]
        status, value = 200, None
        try:
            if stream := self._find_stream(route):
                await self._send(request_id, *stream)
            elif method == "GET":
                value = await self._read(route[1:], dict(parse_qsl(address.query)))
            else:
                value = await self._change(route[1:], json.loads(body))
                self._reader.forget()
        except (KafkaError, ValueError) as error:
            status, value = 400, {"error": str(error)}
        except Exception as error:  # noqa: BLE001 - the page must get a reply
            traceback.print_exc()
            status, value = 500, {"error": f"internal error: {error!r}"}
        self._replies.append({"id": request_id, "status": status, "text": json.dumps(value)})

    async def _send(self, request_id: int, event: str, values: AsyncGenerator[Fields]) -> None:
        async with aclosing(values):
            async for value in values:
                self._replies.append({"id": request_id, "event": event, "text": json.dumps(value)})

    def _find_stream(self, route: list[str]) -> tuple[str, AsyncGenerator[Fields]] | None:
        match route:
            case ["GET", "topics", name, "partitions", index, "live"]:
                return "state", self._live.movements(name, int(index))
            case ["GET", "events"]:
                return "events", self._live.events()
            case _:
                return None

    async def _read(self, path: list[str], query: dict[str, str]) -> Any:
        match path:
            case ["cluster"]:
                found = await self._health.describe_cluster()
                await self._nodes.add_states(found)
                self._reader.note_cut_links(found["links"])
                return found | {"can_write": True}
            case ["flow"]:
                return self._flow.describe()
            case ["groups", group_id]:
                return await self._group_reader.describe_group(group_id)
            case ["topics", name]:
                return await self._topic_reader.describe_topic(name)
            case ["topics", name, "messages"]:
                return await self._records.read_page(name, parse_query(query))
            case _:
                raise _unknown(path)

    async def _change(self, path: list[str], body: Fields) -> Any:
        match path:
            case ["scene", "partition"]:
                await self.simulation.ready()
                await self._prepare_partition()
            case ["scene", "flow"]:
                await self.simulation.ready()
                await self._flow.change("start", {})
            case ["topics", name, "messages"]:
                return await self._live.produce(name, body)
            case ["nodes", node_id, "kill" | "pause" | "resume" | "start" as action]:
                self.simulation.change_node(int(node_id), action)
            case ["links"]:
                self.simulation.change_link(body["from"], body["to"], is_cut=body["is_cut"])
            case ["flow", action]:
                return await self._flow.change(action, body)
            case _:
                raise _unknown(path)
        return {}

    async def _prepare_partition(self) -> None:
        """Create a partition with some records.

        Its leader is not the controller, so that the first failover needs only one election.
        """
        simulation = self.simulation
        replicas = sorted(
            NODE_IDS, key=lambda each: simulation.machine(each) is simulation.controller
        )
        async with AdminClient(bootstrap_servers=simulation.bootstrap) as admin:
            await admin.create_topics([NewTopic(TOPIC, replica_assignments={0: replicas})])
        for number in range(FIRST_RECORDS):
            await self._live.produce(TOPIC, {"value": {"text": f"order {number}"}})


def _unknown(path: list[str]) -> ValueError:
    return ValueError(f"a scene has no /api/{'/'.join(path)}")
