"""The HTTP server of the web UI.

    GET  /                          the page; its scripts and styles are in /static/
    GET  /api/cluster               nodes, controller, problems, and whether this client may write
    GET  /api/picture               partitions, replicas and segments; see `picture.Selection`
    GET  /api/picture/groups        the first groups that read these partitions
    GET  /api/topics                all topics
    GET  /api/topics/NAME           partitions, segments and configs
    GET  /api/topics/NAME/messages  records; `records.parse_query` lists the parameters
    GET  /api/topics/NAME/groups    the groups with offsets in it, and their lag there
    GET  /api/topics/NAME/tail      new records, as Server-Sent Events with the name `messages`;
                                    `?from=` continues after an event, with the value of its `next`
    GET  /api/topics/NAME/partitions/N/live   the movements of a partition, as events `state`
    GET  /api/topics/NAME/partitions/N/groups the first groups that read it, with their members
    GET  /api/events                decisions of all nodes, as Server-Sent Events `events`
    GET  /api/groups                all groups with their lag
    GET  /api/groups/ID             members, assignment, offsets and lag
    GET  /api/queues                task queues and other groups, with their jobs and workers
    GET  /api/queues/GROUP          one of them, with its oldest and its delayed jobs
    GET  /api/queues/GROUP/jobs     a search by `state`, `task`, `id` and `search`, as a stream
    GET  /api/configs/KIND/NAME     configs of a `topic`, a `broker` or a `group`

    GET  /tutorials/N               a chapter of the tutorials (see `chapters`)
    GET  /metrics                   the metrics of the node that started the UI, or of all nodes of
                                    `minikafka cluster`

    POST   /api/topics                  create a topic
    DELETE /api/topics/NAME             delete it, if it has the optional {"topic_id": …}
    POST   /api/topics/NAME/messages    write a record
    POST   /api/topics/NAME/delete-records   empty it
    POST   /api/topics/NAME/resend      resend dead letters
    POST   /api/groups/ID/offsets       reset the offsets of a group
    DELETE /api/groups/ID               delete it
    POST   /api/queues/GROUP/purge      delete its jobs; first {"kind": "waiting", "dry_run": true}
    POST   /api/queues/GROUP/retry      make its retries due now
    POST   /api/queues/GROUP/pause      pause it: {}, or {"for": "10m"}
    POST   /api/queues/GROUP/resume     end that
    POST   /api/queues/GROUP/cancel-job cancel one job: {"id": "9f3c21"}
    POST   /api/queues/GROUP/retry-job  run one retrying or dead job now: {"id": "9f3c21"}
    PATCH  /api/configs/KIND/NAME       change configs

For clusters that `minikafka cluster --ui` or the test kit has started:

    POST   /api/nodes                   add a node
    POST   /api/nodes/ID/ACTION         kill, pause, resume or start a node
    POST   /api/links                   cut or restore a link: {"from": 1, "to": 2, "is_cut": true}
    GET    /api/experiment              the running experiment (see `experiments`)
    POST   /api/experiment              start it
    DELETE /api/experiment              end it
    GET    /api/flow                    the state of the page Flow
    POST   /api/flow/ACTION             change it (see `flow/control`)

`changing` describes the JSON objects of these requests, which need the token as a header. Responses
are JSON; an error is {"error": SENTENCE} with a status of 400 or more, and may have a `code`, by
which the page explains it. Times are in ms since 1970.
A value that no broker reports, or that the UI's user may not see, is null.

The parameter `group` replaces ID, GROUP or the NAME of configs; see `name_in`.

Pages use relative URLs, so that a reverse proxy can serve them below a path.

Records are text of strangers. They are only sent as JSON, and browsers run no script from here but
those in /static/ (see `guard`).
"""

import asyncio
import json
import logging
import socket
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple, cast

from aiohttp import ClientError, ClientSession, ClientTimeout, web

from ..client.admin import ConfigResource
from ..client.errors import AuthenticationFailed, CannotConnect, KafkaError, KafkaTimeout
from ..hosting.page_server import PROMETHEUS_TEXT
from ..protocol.errors import ErrorCode
from ..registry.decoding import Decoder
from ..registry.formats.parsing import missing_packages
from ..transport.connector import PLAINTEXT, Connector
from .changing import ClusterChanger
from .chapters import chapter_page, chapter_picture
from .configs import describe_configs
from .experiments import Experiments
from .flow.control import FlowControl
from .groups import GroupReader
from .guard import SECURITY_HEADERS, Guard
from .health import HealthReader
from .live import LiveReader
from .metrics import merge
from .nodes import ACTIONS, NodeController
from .picture import PictureReader, Selection
from .queues import QueueReader
from .reading import ClusterReader, Fields
from .records import RecordReader, parse_query
from .source import find_source, source_page
from .span import parse_offsets
from .streams import Streams
from .topics import TopicReader

type Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]

STATIC: Final = Path(__file__).with_name("static")
MAX_REQUEST_BYTES: Final = 4 << 20
MAX_LINE_BYTES: Final = 128 << 10
"""A group's id can have 32,767 bytes, and a URL needs up to three for each."""
CHANGE_HEADER: Final = "X-Minikafka-Change"
"""The id of a change. If a connection breaks before the response, Chromium repeats even a POST."""
MAX_CHANGE_IDS: Final = 1000
GROUP: Final = "{id:[^/]+}"
"""The default pattern of a part of a path refuses braces."""
CONFIGS: Final = "/api/configs/{kind:topic|broker|group}/{name:[^/]+}"
SHUTDOWN_TIMEOUT_S: Final = 1.0
METRICS_TIMEOUT_S: Final = 8.0
"""Time limit for the metrics of the nodes: Prometheus waits 10 s by default."""
NO_METRICS: Final = (
    "no metrics: install the package prometheus-client, and start `minikafka serve --metrics --ui` "
    "or `minikafka cluster --ui`"
)
NOT_FOUND: Final = frozenset(
    {
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.GROUP_ID_NOT_FOUND,
        ErrorCode.BROKER_NOT_AVAILABLE,
    }
)

log = logging.getLogger("minikafka.ui")


class Settings(NamedTuple):
    """The cluster to show, and the arguments of `Guard`."""

    bootstrap_servers: str
    token: str
    host_names: Sequence[str] = ()
    metrics_address: str = ""
    """HOST:PORT of a node's metrics, which the UI serves at /metrics; "" for none."""
    nodes_url: str = ""
    """The URL of `testing/cluster_server` if it controls the nodes, else ""."""
    connector: Connector = PLAINTEXT
    proxy_host: str = ""
    is_read_only: bool = False


class UiServer:
    """Answers the requests of the page."""

    def __init__(self, settings: Settings) -> None:
        has_credentials = settings.connector != PLAINTEXT  # TLS may have a client certificate.
        self._guard = Guard(
            settings.token,
            settings.host_names,
            has_credentials=has_credentials,
            proxy_host=settings.proxy_host,
            is_read_only=settings.is_read_only,
        )
        self._metrics_address = settings.metrics_address
        self._reader = reader = ClusterReader(settings.bootstrap_servers, settings.connector)
        self._nodes = NodeController(settings.nodes_url)
        self._decoder = Decoder(settings.bootstrap_servers, settings.connector)
        self._records = RecordReader(reader, None if missing_packages() else self._decoder)
        self._changer = ClusterChanger(reader)
        self._health = HealthReader(reader)
        self._topic_reader = TopicReader(reader)
        self._group_reader = GroupReader(reader)
        self._picture = PictureReader(reader, self._group_reader)
        self._experiments = Experiments(reader, self._changer, is_allowed=bool(settings.nodes_url))
        self._flow = FlowControl(reader, self._changer, is_allowed=bool(settings.nodes_url))
        self._live = LiveReader(reader, self._changer)
        self._queues = QueueReader(reader)
        self._streams = Streams()
        self._change_ids = deque[str](maxlen=MAX_CHANGE_IDS)

    def application(self) -> web.Application:
        """Return the web application, which closes the connections to the cluster at its end."""
        application = web.Application(
            middlewares=[self._check, self._refuse_repeats, answer_errors],
            client_max_size=MAX_REQUEST_BYTES,
        )
        application.router.add_get("/", self._index)
        application.router.add_static("/static", STATIC)
        application.router.add_get("/metrics", self._metrics)
        application.router.add_get("/api/cluster", self._cluster)
        application.router.add_get("/api/topics", self._topics)
        application.router.add_get("/api/topics/{name}", self._topic)
        application.router.add_get("/api/topics/{name}/messages", self._messages)
        application.router.add_get("/api/topics/{name}/groups", self._topic_groups)
        application.router.add_get("/api/topics/{name}/tail", self._tail)
        application.router.add_get(
            r"/api/topics/{name}/partitions/{index:\d+}/live", self._movements
        )
        application.router.add_get(
            r"/api/topics/{name}/partitions/{index:\d+}/groups", self._readers
        )
        application.router.add_get("/api/events", self._events)
        application.router.add_get("/source/{file:.+}", self._source)
        application.router.add_get(r"/tutorials/{number:\d+}", self._chapter)
        application.router.add_get(
            r"/tutorials/{number:\d+}/pictures/{index:\d+}", self._chapter_picture
        )
        application.router.add_get("/api/groups", self._groups)
        application.router.add_get(f"/api/groups/{GROUP}", self._group)
        application.router.add_get("/api/queues", self._all_queues)
        application.router.add_get(f"/api/queues/{GROUP}", self._queue)
        application.router.add_get(f"/api/queues/{GROUP}/jobs", self._jobs)
        application.router.add_post(f"/api/queues/{GROUP}/retry", self._retry_now)
        application.router.add_post(f"/api/queues/{GROUP}/pause", self._pause)
        application.router.add_post(f"/api/queues/{GROUP}/resume", self._resume)
        application.router.add_post(f"/api/queues/{GROUP}/cancel-job", self._cancel_job)
        application.router.add_post(f"/api/queues/{GROUP}/retry-job", self._retry_job)
        application.router.add_post(f"/api/queues/{GROUP}/purge", self._purge)
        application.router.add_get(CONFIGS, self._configs)
        application.router.add_post("/api/topics", self._create_topic)
        application.router.add_delete("/api/topics/{name}", self._delete_topic)
        application.router.add_post("/api/topics/{name}/messages", self._produce)
        application.router.add_post("/api/topics/{name}/delete-records", self._delete_records)
        application.router.add_post("/api/topics/{name}/resend", self._resend)
        application.router.add_post(f"/api/groups/{GROUP}/offsets", self._reset_offsets)
        application.router.add_delete(f"/api/groups/{GROUP}", self._delete_group)
        application.router.add_patch(CONFIGS, self._change_configs)
        application.router.add_post("/api/nodes", self._add_node)
        application.router.add_post("/api/links", self._change_link)
        application.router.add_post(
            rf"/api/nodes/{{id:\d+}}/{{action:{'|'.join(ACTIONS)}}}", self._change_node
        )
        self._add_picture_routes(application.router)
        application.router.add_get("/api/flow", self._flow_state)
        application.router.add_post("/api/flow/{action}", self._change_flow)
        application.on_response_prepare.append(_add_headers)
        application.on_cleanup.append(self._close)
        return application

    def _add_picture_routes(self, router: web.UrlDispatcher) -> None:
        router.add_get("/api/picture", self._picture_partitions)
        router.add_get("/api/picture/groups", self._picture_groups)
        router.add_get("/api/experiment", self._experiment)
        router.add_post("/api/experiment", self._handler_of(self._experiments.start))
        router.add_delete("/api/experiment", self._handler_of(self._experiments.end))

    def _handler_of(self, change: Callable[[], Awaitable[Fields]]) -> Handler:
        """Return the handler for a change that takes nothing from the request."""

        async def handle(request: web.Request) -> web.StreamResponse:
            return await self._change(change())

        return handle

    async def _close(self, application: web.Application) -> None:
        await asyncio.gather(self._experiments.close(), self._flow.close())
        self._nodes.close()
        self._health.close()
        await self._decoder.close()
        await self._reader.close()
        await self._queues.close()

    @web.middleware
    async def _check(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Refuse requests of other websites, and those that lack the token and need it."""
        refusal = self._guard.refusal(request.path, request.headers)
        if refusal is not None:
            return failure(403, refusal)
        code = self._guard.why_read_only(request.headers)
        if request.method not in ("GET", "HEAD") and code is not None:
            return failure(403, "changes need the token of a UI that is not read-only", code)
        if not self._guard.may_read(request.path, request.headers, request.query):
            return failure(403, "reading needs the token: open the URL that the command printed")
        return await handler(request)

    @web.middleware
    async def _refuse_repeats(self, request: web.Request, handler: Handler) -> web.StreamResponse:
        """Refuse a change that has arrived before; the page then says that its result is open."""
        if request.method not in ("GET", "HEAD") and (key := request.headers.get(CHANGE_HEADER)):
            if key in self._change_ids:
                return failure(409, "the connection broke after this request", "NO_SERVER")
            self._change_ids.append(key)
        return await handler(request)

    async def _index(self, request: web.Request) -> web.StreamResponse:
        return web.FileResponse(STATIC / "index.html")

    async def _metrics(self, request: web.Request) -> web.StreamResponse:
        """Pass on the pages of the nodes' own ports for metrics."""
        async with ClientSession(timeout=ClientTimeout(METRICS_TIMEOUT_S)) as session:
            if self._metrics_address:
                text = await _read_metrics(session, self._metrics_address)
                if text is None:
                    return failure(503, f"the node at {self._metrics_address} sends no metrics")
                return web.Response(text=text, headers={"Content-Type": PROMETHEUS_TEXT})
            addresses = await self._nodes.metrics_addresses()
            if not addresses:
                return failure(404, NO_METRICS)
            pages = await asyncio.gather(*(_read_metrics(session, a) for a in addresses.values()))
        names = [f"node-{node_id}" for node_id in addresses]
        text = merge(dict(zip(names, pages, strict=True)))
        return web.Response(text=text, headers={"Content-Type": PROMETHEUS_TEXT})

    async def _cluster(self, request: web.Request) -> web.StreamResponse:
        found = await self._health.describe_cluster()
        await self._nodes.add_states(found)
        self._reader.note_cut_links(found["links"])
        code = self._guard.why_read_only(request.headers)
        return success(found | {"can_write": code is None, "read_only": code})

    async def _picture_partitions(self, request: web.Request) -> web.StreamResponse:
        return success(await self._picture.describe_partitions(Selection.parse(request.query)))

    async def _picture_groups(self, request: web.Request) -> web.StreamResponse:
        return success(await self._picture.describe_groups(Selection.parse(request.query)))

    async def _experiment(self, request: web.Request) -> web.StreamResponse:
        return success(self._experiments.describe())

    async def _flow_state(self, request: web.Request) -> web.StreamResponse:
        return success(self._flow.describe())

    async def _change_flow(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._flow.change(request.match_info["action"], body))

    async def _topics(self, request: web.Request) -> web.StreamResponse:
        return success(await self._topic_reader.list_topics())

    async def _topic(self, request: web.Request) -> web.StreamResponse:
        return success(await self._topic_reader.describe_topic(request.match_info["name"]))

    async def _messages(self, request: web.Request) -> web.StreamResponse:
        query = parse_query(request.query)
        return success(await self._records.read_page(request.match_info["name"], query))

    async def _topic_groups(self, request: web.Request) -> web.StreamResponse:
        return success(await self._group_reader.list_groups(request.match_info["name"]))

    async def _tail(self, request: web.Request) -> web.StreamResponse:
        text = request.query.get("from")
        begin = parse_offsets(text) if text else None
        records = self._records.tail(request.match_info["name"], begin)
        return await self._streams.send(request, "messages", records)

    async def _movements(self, request: web.Request) -> web.StreamResponse:
        name, index = request.match_info["name"], int(request.match_info["index"])
        return await self._streams.send(request, "state", self._live.movements(name, index))

    async def _readers(self, request: web.Request) -> web.StreamResponse:
        name, index = request.match_info["name"], int(request.match_info["index"])
        return success(await self._group_reader.describe_readers(name, index))

    async def _events(self, request: web.Request) -> web.StreamResponse:
        return await self._streams.send(request, "events", self._live.events())

    async def _source(self, request: web.Request) -> web.StreamResponse:
        file = request.match_info["file"]
        path = find_source(file)
        if path is None:
            raise web.HTTPNotFound(reason="there is no such source file")
        return web.Response(text=source_page(file, path), content_type="text/html")

    async def _chapter(self, request: web.Request) -> web.StreamResponse:
        language = "ko" if request.query.get("language") == "ko" else "en"
        page = chapter_page(int(request.match_info["number"]), language)
        if page is None:
            raise web.HTTPNotFound(reason="there is no such chapter")
        return web.Response(text=page, content_type="text/html")

    async def _chapter_picture(self, request: web.Request) -> web.StreamResponse:
        number, index = int(request.match_info["number"]), int(request.match_info["index"])
        language = "ko" if request.query.get("language") == "ko" else "en"
        picture = chapter_picture(number, index, language)
        if picture is None:
            raise web.HTTPNotFound(reason="there is no such picture")
        kind = "image/svg+xml" if picture.startswith(b"<svg") else "image/png"
        return web.Response(body=picture, content_type=kind)

    async def _groups(self, request: web.Request) -> web.StreamResponse:
        return success(await self._group_reader.list_groups())

    async def _group(self, request: web.Request) -> web.StreamResponse:
        return success(await self._group_reader.describe_group(name_in(request, "id")))

    async def _all_queues(self, request: web.Request) -> web.StreamResponse:
        return success(await self._queues.list_queues())

    async def _queue(self, request: web.Request) -> web.StreamResponse:
        return success(await self._queues.describe_queue(name_in(request, "id")))

    async def _jobs(self, request: web.Request) -> web.StreamResponse:
        steps = self._queues.search(name_in(request, "id"), request.query)
        return await self._streams.send(request, "search", steps)

    async def _retry_now(self, request: web.Request) -> web.StreamResponse:
        return await self._change(self._queues.retry_now(name_in(request, "id")))

    async def _resume(self, request: web.Request) -> web.StreamResponse:
        return await self._change(self._queues.resume(name_in(request, "id")))

    async def _pause(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._queues.pause(name_in(request, "id"), body))

    async def _cancel_job(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._queues.cancel_job(name_in(request, "id"), body))

    async def _retry_job(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._queues.retry_job(name_in(request, "id"), body))

    async def _purge(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._queues.purge(name_in(request, "id"), body))

    async def _configs(self, request: web.Request) -> web.StreamResponse:
        return success(await describe_configs(self._reader, resource_of(request)))

    async def _create_topic(self, request: web.Request) -> web.StreamResponse:
        return await self._change(self._changer.create_topic(await body_of(request)))

    async def _delete_topic(self, request: web.Request) -> web.StreamResponse:
        name, body = request.match_info["name"], await body_of(request)
        return await self._change(self._changer.delete_topic(name, body))

    async def _delete_records(self, request: web.Request) -> web.StreamResponse:
        name, body = request.match_info["name"], await body_of(request)
        return await self._change(self._changer.delete_records(name, body))

    async def _produce(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._live.produce(request.match_info["name"], body))

    async def _resend(self, request: web.Request) -> web.StreamResponse:
        name, body = request.match_info["name"], await body_of(request)
        return await self._change(self._changer.resend_dead_letters(name, body))

    async def _reset_offsets(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._changer.reset_offsets(name_in(request, "id"), body))

    async def _delete_group(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._changer.delete_group(name_in(request, "id"), body))

    async def _change_configs(self, request: web.Request) -> web.StreamResponse:
        body = await body_of(request)
        return await self._change(self._changer.change_configs(resource_of(request), body))

    async def _add_node(self, request: web.Request) -> web.StreamResponse:
        return await self._change(self._nodes.add_node())

    async def _change_link(self, request: web.Request) -> web.StreamResponse:
        return await self._change(self._nodes.change_link(await body_of(request)))

    async def _change_node(self, request: web.Request) -> web.StreamResponse:
        node_id, action = int(request.match_info["id"]), request.match_info["action"]
        return await self._change(self._nodes.change(node_id, action))

    async def _change(self, change: Awaitable[Fields]) -> web.StreamResponse:
        """Wait for a change, after which all pages read the new state."""
        try:
            return success(await change)
        finally:
            self._reader.forget()


async def _read_metrics(session: ClientSession, address: str) -> str | None:
    """Return the metrics of a node; None if it does not run or answer."""
    if not address:
        return None
    try:
        async with session.get(f"http://{address}/metrics") as page:
            return await page.text() if page.ok else None
    except ClientError, TimeoutError:
        return None


def name_in(request: web.Request, part: str) -> str:
    """Return the name in a part of the path, or that in the parameter `group`.

    A path cannot contain the names "", "." and "..", which a group may have.
    """
    return request.query.get("group", request.match_info[part])


def resource_of(request: web.Request) -> ConfigResource:
    """Return the topic, the group or the broker in the path; raises ValueError."""
    name = name_in(request, "name")
    if request.match_info["kind"] == "topic":
        return ConfigResource.topic(name)
    if request.match_info["kind"] == "group":
        return ConfigResource.group(name)
    if not name.isdecimal():
        raise ValueError(f"the id of a broker is a number, not {name!r}")
    return ConfigResource.broker(int(name))


async def body_of(request: web.Request) -> Fields:
    """Return the JSON object that a request carries, or {} without a body; raises ValueError."""
    try:
        value: Any = await request.json() if request.can_read_body else {}
    except RecursionError as error:
        raise ValueError("the request is nested too deeply") from error
    if not isinstance(value, dict):
        raise ValueError("the request must be a JSON object")
    return cast(Fields, value)


def success(value: Any) -> web.Response:
    """Return a JSON response."""
    return web.Response(text=json.dumps(value), content_type="application/json")


def failure(status: int, sentence: str, code: str | None = None) -> web.Response:
    """Return an error as JSON."""
    text = json.dumps({"error": sentence} | ({"code": code} if code else {}))
    return web.Response(status=status, text=text, content_type="application/json")


@web.middleware
async def answer_errors(request: web.Request, handler: Handler) -> web.StreamResponse:
    """Turn exceptions into JSON responses with a status and a sentence."""
    try:
        return await handler(request)
    except web.HTTPException as error:
        is_too_large = isinstance(error, web.HTTPRequestEntityTooLarge)
        return failure(error.status, error.reason, "MESSAGE_TOO_LARGE" if is_too_large else None)
    except AuthenticationFailed as error:
        return failure(503, str(error), "SASL_AUTHENTICATION_FAILED")
    except (CannotConnect, KafkaTimeout) as error:
        return failure(503, str(error), "NO_RESPONSE")
    except KafkaError as error:
        return failure(404 if error.code in NOT_FOUND else 400, str(error), error.code.name)
    except ValueError as error:
        return failure(400, str(error))
    except Exception:
        log.exception("cannot answer %s %s", request.method, request.path)
        return failure(500, "internal error; see the log of the web UI")


async def _add_headers(request: web.Request, response: web.StreamResponse) -> None:
    response.headers.update(SECURITY_HEADERS)
    response.headers["Cache-Control"] = "no-cache"


async def serve(settings: Settings, listening: socket.socket) -> None:
    """Serve the UI on a listening socket until this task is cancelled."""
    # The page itself reports brokers that do not answer.
    logging.getLogger("minikafka.client").setLevel(logging.ERROR)
    runner = web.AppRunner(
        UiServer(settings).application(),
        access_log=None,
        max_line_size=MAX_LINE_BYTES,
        handler_cancellation=True,  # If the browser disconnects.
        shutdown_timeout=SHUTDOWN_TIMEOUT_S,
    )
    await runner.setup()
    try:
        await web.SockSite(runner, listening).start()
        await asyncio.Event().wait()
    except asyncio.CancelledError:
        pass  # SIGTERM, Ctrl-C, or the end of the parent process.
    finally:
        await runner.cleanup()
