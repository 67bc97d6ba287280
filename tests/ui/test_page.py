"""The page of the web UI in a real browser, with a real cluster of three nodes."""

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, expect

from minikafka import NewTopic
from minikafka.sync import AdminClient, Consumer, Producer, ShareConsumer
from minikafka.ui.content import MAX_HEADERS, describe_record

from ..support.agreement import Cluster, create_topics
from ..support.dead_letters import new_shop
from ..support.waiting import DEADLINE_MS
from .browser import PROGRAM, Ui, start_ui

pytestmark = [
    pytest.mark.heavy,
    pytest.mark.skipif(
        PROGRAM is None,
        reason="Chromium is not installed (Debian: apt-get install chromium-headless-shell)",
    ),
]

HTML = "<img src=x onerror=document.title='hacked'>"
FORMULA = "=1+1"
LAPTOP = {"width": 1366, "height": 768}
MAX_BROWSER_CONNECTIONS = 6
"""To one server with HTTP/1.1."""
HIDE = """(isHidden) => {
    Object.defineProperty(document, "hidden", { value: isHidden, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
}"""
VIEWS = {
    "overview": "Overview",
    "flow": "Flow",
    "live": "Replication",
    "topics": "Topics",
    "topics/orders/records": "orders",
    "topics/orders/partitions": "orders",
    "topics/orders/groups": "orders",
    "topics/orders/configs": "orders",
    "groups": "Groups",
    "groups/billing": "billing",
    "groups/billing/configs": "billing",
    "queues": "Queues",
    "queues/billing": "billing",
    "events": "Events",
    "nodes/1": "Node 1",
}

expect.set_options(timeout=DEADLINE_MS)


def controller_last(admin: AdminClient) -> list[int]:
    """Return all nodes; the first one leads, and the controller notices its end at once.

    A new controller would wait until the session of the node has ended.
    """
    controller = admin.describe_quorum().leader_id
    return sorted((1, 2, 3), key=lambda node_id: node_id == controller)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Three nodes with two topics and a group."""
    # While its followers are frozen, a leader accepts records for this long.
    with Cluster("-c", "broker.session.timeout.ms=10000", nodes=3) as cluster:
        servers = cluster.bootstrap_servers
        with AdminClient(bootstrap_servers=servers) as admin:
            assignments = {0: controller_last(admin)}
        configs = {"min.insync.replicas": "2"}
        for name in ("orders", "payments"):
            create_topics(servers, NewTopic(name, replica_assignments=assignments, configs=configs))
        with Producer(bootstrap_servers=servers) as producer:
            producer.send_and_wait("orders", b'{"amount": 12}', key=b"alice")
            producer.send_and_wait("orders", HTML.encode(), FORMULA.encode(), [(HTML, b"header")])
        with Consumer(
            "orders", bootstrap_servers=servers, group_id="billing", auto_offset_reset="earliest"
        ) as consumer:
            consumer.commit(consumer.getone())
        yield cluster


@pytest.fixture(scope="module")
def shared_ui(cluster: Cluster) -> Iterator[Ui]:
    """The web UI of this cluster, in a browser."""
    with start_ui(cluster) as ui:
        yield ui


@pytest.fixture
def ui(shared_ui: Ui) -> Iterator[Ui]:
    """The web UI without the pages of earlier tests, which would be updated all the time."""
    earlier = shared_ui.browser.contexts
    yield shared_ui
    for context in shared_ui.browser.contexts:
        if context not in earlier:
            for page in context.pages:  # A request may still wait for an answer of the test.
                page.unroute_all(behavior="ignoreErrors")
            context.close()


@pytest.fixture(scope="module")
def shared_scripts(shared_ui: Ui) -> Page:
    """A page that shows no view, but can import the scripts of the web UI."""
    page = shared_ui.browser.new_page()
    page.goto(f"{shared_ui.url.partition('#')[0]}static/dom.js")
    return page


@pytest.fixture
def scripts(shared_scripts: Page) -> Page:
    """The same page without the changes of earlier tests."""
    shared_scripts.reload()
    return shared_scripts


def watch_errors(page: Page) -> list[str]:
    """Return a list that gets the errors of the page's scripts."""
    errors: list[str] = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    return errors


@pytest.mark.long
def test_every_view_fits_the_screen(ui):
    page = ui.open()
    errors = watch_errors(page)
    for view, title in VIEWS.items():
        ui.go(page, view)
        expect(page.get_by_role("heading", level=1)).to_have_text(title)
        expect(page.get_by_text("Loading …")).to_have_count(0)
        for width in (360, 2560):
            page.set_viewport_size({"width": width, "height": 800})
            assert page.evaluate("document.documentElement.scrollWidth") == width, view
    assert errors == []


def test_the_overview_tells_groups_from_queues_and_names_internal_replicas(ui, cluster):
    page = ui.open()
    expect(page.locator(".health a[href$='/billing']")).to_contain_text("group billing")
    with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
        partitions = admin.describe_topics(["__consumer_offsets"])[0].partitions
    page.get_by_role("link", name="Node 1").click()
    replicas = page.locator(".facts dd").last
    expect(replicas.locator("small")).to_contain_text(f"({len(partitions)} ")
    nodes = page.request.get(f"{ui.url.partition('#')[0]}api/cluster").json()["nodes"]
    assert sum(each["internal_leads"] for each in nodes) == len(partitions)


@pytest.mark.parametrize("key", [None, b"alice"])
def test_each_part_of_a_record_is_below_its_heading(ui, key):
    page = ui.open("topics")
    rows = [
        {"partition": 0, "offset": offset, "timestamp": time_ms, "size_bytes": 0}
        | describe_record(each, b"apples", [], 1000)
        for offset, time_ms, each in ((0, None, None), (1000, 1, key))
    ]
    page.route("**/orders/messages?*", lambda route: route.fulfill(json={"messages": rows}))
    ui.go(page, "topics/orders")
    titles = ["Partition : Offset", "Time", *(["Key"] if key else []), "Value"]
    expect(page.locator(".headings span")).to_have_text(titles)
    for width in (360, 1366):
        page.set_viewport_size({"width": width, "height": 800})
        headings, *lines = page.locator(".headings, .records summary").evaluate_all(
            "(lines) => lines.map((line) => [...line.children].map((each) => each.offsetLeft))"
        )
        assert lines == [headings, headings]


def test_records_stay_text(ui):
    page = ui.open("topics/orders")
    record = page.locator(".records li").filter(has_text=FORMULA)
    record.locator("summary").click()
    expect(record.locator("pre").filter(has_text=HTML)).to_have_text(HTML)
    expect(record.locator("dt").filter(has_text=HTML)).to_have_text(HTML)
    assert page.locator("img").count() == 0
    assert "orders" in page.title()
    other = page.locator(".records li").filter(has_text="alice")
    other.locator("summary").click()
    expect(other.locator("pre").last).to_have_text('{\n  "amount": 12\n}')


@pytest.mark.parametrize(("locale", "mark"), [("en", "truncated"), ("ko", "일부만 표시")])
def test_a_cut_record_is_marked(ui, locale, mark):
    page = ui.open("topics", locale=locale)
    row = {"partition": 0, "offset": 0, "timestamp": None, "size_bytes": 0}
    row |= describe_record(None, b"apples", [("a", b"")] * (MAX_HEADERS + 1234), 1000)
    page.route("**/orders/messages?*", lambda route: route.fulfill(json={"messages": [row]}))
    ui.go(page, "topics/orders")
    page.locator(".records summary").get_by_text(mark).click()
    expect(page.locator(".records dd").filter(has_text="1,234")).to_be_visible()


def test_a_record_with_a_schema_is_shown_as_json_and_stays_text(ui):
    page = ui.open("topics")
    row = {"partition": 0, "offset": 0, "timestamp": None, "size_bytes": 0}
    row |= describe_record(None, b"\0\0\0\0\1\2", [], 1000, [None, f"[{HTML}]".encode()])
    page.route("**/orders/messages?*", lambda route: route.fulfill(json={"messages": [row]}))
    ui.go(page, "topics/orders")
    page.locator(".records summary").get_by_text(HTML).click()
    expect(page.locator(".records pre")).to_have_text(f"[{HTML}]")
    assert page.locator("img").count() == 0
    page.get_by_role("button", name="hex").click()
    expect(page.locator(".records pre")).to_contain_text("00 00 00 00 01 02")


def test_the_number_of_records_left_out_stays(ui):
    page = ui.open("topics/orders")
    body = "".join(
        f'event: messages\ndata: {{"messages": [], "skipped": {count}}}\n\n' for count in (2800, 0)
    )
    page.route(
        "**/orders/tail?*",
        lambda route: route.fulfill(content_type="text/event-stream", body=body),
        times=1,
    )
    with page.expect_response("**/orders/tail?*"):
        page.get_by_label("Show").select_option("New ones as they arrive")
    expect(page.get_by_text("2,800 records left out")).to_be_visible()


def test_a_search_covers_the_topic_and_can_be_stopped(ui, cluster):
    cluster.create_topic("haystack", 1, replicas=1)
    with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
        producer.send_many("haystack", [b"hay" if n % 100 else b"a&?/ %d" % n for n in range(300)])
    page = ui.open("topics/haystack")
    errors, requests = watch_errors(page), []

    def answer_in_parts(route):
        requests.append(route)
        if len(requests) != 2:  # The second one takes until the reader stops the search.
            route.continue_(url=f"{route.request.url}&limit=1")

    page.route(re.compile(r"messages\?.*filter=."), answer_in_parts)
    page.get_by_label("Contains").fill("A&?/")
    page.keyboard.press("Enter")
    expect(page.get_by_text(re.compile(r"^\d+ of 300 records searched"))).to_be_visible()
    expect(page.get_by_role("progressbar")).to_be_visible()
    while len(requests) < 2:
        page.evaluate("0")  # Playwright calls the route only during a call.
    page.get_by_role("button", name="Stop").click()
    expect(page.get_by_role("progressbar")).to_have_count(0)
    values = page.locator(".records .value")
    expect(values).to_have_text(["a&?/ 200"])
    page.get_by_role("button", name="Continue the search").click()
    expect(page.get_by_text("300 of 300 records searched")).to_be_visible()
    expect(values).to_have_text(["a&?/ 200", "a&?/ 100", "a&?/ 0"])

    page.get_by_label("Show").select_option("Oldest")
    page.reload()
    expect(page.get_by_label("Contains")).to_have_value("A&?/")
    expect(values).to_have_text(["a&?/ 0", "a&?/ 100", "a&?/ 200"])
    ui.go(page, "topics/haystack?filter=thread&position=time&time=1000")
    expect(page.get_by_text("None of these records contains the text.")).to_be_visible()
    assert errors == []


def test_a_search_names_the_partitions_that_it_could_not_read(ui):
    page = ui.open("topics")
    answer = {"messages": [], "partitions": [], "searched": 0, "unread": 0}
    page.route("**/orders/messages?*", lambda route: route.fulfill(json=answer))
    ui.go(page, "topics/orders?filter=pear")
    expect(page.get_by_text("no leader responds for partition 0")).to_be_visible()
    expect(page.get_by_text("None of these records")).to_have_count(0)


def test_a_record_is_written_with_headers(ui, cluster):
    cluster.create_topic("headed", 1, replicas=1)
    page = ui.open("topics/headed")
    page.get_by_role("button", name="Write a record", exact=True).click()
    write = page.get_by_role("button", name="Write", exact=True)
    page.get_by_label("Headers").fill("trace: 7")
    write.click()  # The dialog stays open.
    page.get_by_label("Headers").fill("trace=a=b\n\ntrace=\n")
    write.click()
    expect(page.locator(".records li")).to_have_count(1)
    with Consumer(
        "headed", bootstrap_servers=cluster.bootstrap_servers, auto_offset_reset="earliest"
    ) as consumer:
        assert consumer.getone().headers == (("trace", b"a=b"), ("trace", b""))


def test_a_topic_lists_its_groups(ui):
    page = ui.open("topics/orders/groups")
    expect(page.get_by_role("row", name="billing").get_by_role("cell").last).to_have_text("1")


def test_binary_dead_letters_are_shown_and_resent(ui, cluster):
    shop = new_shop(cluster.bootstrap_servers)
    shop.fail([b"\xff\x00abcdefghijklmno"], HTML)
    shop.fail([b"\x08\x01"], "TimeoutError")
    shop.fail([b"declined"])
    page = ui.open(f"topics/{shop.dead}")
    errors = watch_errors(page)
    expect(page.locator(".records .value").nth(1)).to_have_text("08 01")
    letter = page.locator(".records li").last
    letter.get_by_text(HTML).click()
    for detail in ("web1-4711", f"Traceback {HTML}"):
        expect(letter.locator("pre").get_by_text(detail)).to_be_visible()
    value = letter.locator("pre").nth(1)
    expect(value).to_have_text(
        "00000000  ff 00 61 62 63 64 65 66  67 68 69 6a 6b 6c 6d 6e  |..abcdefghijklmn|\n"
        "00000010  6f |o|"
    )
    letter.get_by_role("button", name="base64").click()
    expect(value).to_have_text("/wBhYmNkZWZnaGlqa2xtbm8=")

    confirm = page.get_by_role("button", name="Resend", exact=True)
    letter.get_by_role("button", name=f"Resend to {shop.topic}").click()
    confirm.click()
    expect(letter.locator(".badge")).to_have_text("resent")
    page.get_by_role("button", name="Resend dead letters").click()
    page.get_by_label("Error contains").fill("timeout")
    page.keyboard.press("Enter")
    expect(page.get_by_role("dialog")).to_contain_text("Resend 1 dead letter?")
    confirm.click()
    expect(page.locator(".records .badge")).to_have_count(2)
    assert shop.values() == [b"\xff\x00abcdefghijklmno", b"\x08\x01"]
    assert errors == []


def test_the_keyboard_is_enough(ui):
    page = ui.open("topics")
    expect(page.get_by_role("link", name="orders")).to_be_visible()
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to the content")).to_be_focused()
    page.keyboard.press("Enter")
    page.keyboard.press("Tab")
    expect(page.get_by_role("button", name="Create topic")).to_be_focused()
    page.keyboard.press("Enter")
    page.keyboard.press("Escape")
    expect(page.get_by_role("dialog")).to_have_count(0)
    page.keyboard.press("Enter")
    page.keyboard.type("by-keyboard")
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text("by-keyboard")


def test_the_page_speaks_korean_and_has_a_dark_theme(ui):
    page = ui.open("topics", color_scheme="light")
    page.get_by_role("button", name="한국어").click()
    expect(page.get_by_role("columnheader", name="파티션")).to_be_visible()
    page.get_by_role("button", name="어둡게").click()
    page.reload()
    expect(page.get_by_role("heading", level=1)).to_have_text("토픽")
    colour = page.evaluate("getComputedStyle(document.body).backgroundColor")
    assert max(map(int, re.findall(r"\d+", colour))) < 64
    english, korean = page.evaluate(
        """async () => {
            const texts = ["en", "ko"].map((name) => import(`/static/texts/${name}.js`));
            return (await Promise.all(texts)).map((each) => (
                Object.entries(each.default).map(([name, text]) => `${name}: ${typeof text}`)
            ));
        }"""
    )
    assert sorted(english) == sorted(korean)


def test_the_choices_of_the_reader_stay_when_the_language_changes(ui):
    page = ui.open("events")
    page.get_by_role("searchbox").fill("payments")
    events = page.locator(".events li")
    expect(events.filter(has_not_text="payments")).to_have_count(0)
    page.get_by_role("button", name="한국어").click()
    expect(page.get_by_role("heading", level=1)).to_have_text("이벤트")
    expect(page).to_have_title("이벤트 · minikafka")
    expect(events.filter(has_text="payments").first).to_be_visible()
    expect(events.filter(has_not_text="payments")).to_have_count(0)


def test_redrawing_does_not_set_the_language_again(ui):
    # Chromium would compute the styles of all elements again.
    page = ui.open()
    changes = page.evaluate(
        """() => {
            const observer = new MutationObserver(() => {});
            observer.observe(document.documentElement, { attributeFilter: ["lang"] });
            document.querySelector(".switches button:last-child").click();
            return observer.takeRecords().length;
        }"""
    )
    assert changes == 0


def test_numbers_share_their_formatters(scripts):
    # A formatter for each number made the table of topics slow to draw.
    texts, count = scripts.evaluate(
        """async () => {
            const { number, size } = await import("/static/language.js");
            let count = 0;
            const { NumberFormat } = Intl;
            Intl.NumberFormat = class extends NumberFormat {
                constructor(...values) {
                    super(...values);
                    count += 1;
                }
            };
            Number.prototype.toLocaleString = function (...values) {
                return new Intl.NumberFormat(...values).format(this);
            };
            const texts = [1234567, 0].map((value) => [number(value), size(value)]);
            for (let value = 0; value < 100; value += 1) [number(value), size(value * 1000)];
            return [texts, count];
        }"""
    )
    assert texts == [["1,234,567", "1.2 MB"], ["0", "0 B"]]
    assert count <= 2


def test_decisions_and_problems_are_korean_too(ui):
    page = ui.open("events", locale="ko")
    created = page.locator(".events li").filter(has_text="payments")
    expect(created.last).to_contain_text(
        "payments 토픽이 만들어졌습니다. 파티션 1개, 파티션마다 복제본 3개."
    )
    created.last.get_by_role("link", name="튜토리얼 10장").click()
    expect(page.get_by_role("heading", level=1)).to_have_text(
        "10. 페일오버: 브로커에 장애가 발생하면"
    )
    page.go_back()
    sentences = page.evaluate(
        """async () => {
            const { translate } = await import("/static/translation.js");
            return [
                "orders-0: broker 2 is the new leader in epoch 5, because broker 1 has not sent a "
                + "heartbeat for 9.0 s; in-sync replicas: 2, 3",
                "partitions with replicas that are not in sync: 1 (orders-0)",
                "orders-0: there is no leader; it needs broker 1 or 2 with its data",
                "group g: assignment for epoch 4 with 2 members, because member c has left; "
                + "member a gets t-0, t-1; member b gets t-2",
                "broker 1 hums a tune",
            ].map(translate);
        }"""
    )
    assert sentences == [
        "orders-0: 브로커 1이 9.0초 동안 하트비트를 보내지 않았습니다. 그래서 브로커 2가 "
        "에포크 5의 새 리더가 되었습니다. 동기화된 복제본: 2, 3",
        "동기화되지 않은 복제본이 있는 파티션 1개(orders-0)",
        "orders-0: 리더가 없습니다. 데이터를 가진 브로커 1 또는 2를 기다립니다",
        "그룹 g: c 멤버가 나갔습니다. 그래서 에포크 4의 할당을 계산했습니다. 멤버 2개. "
        "a 멤버가 받는 파티션: t-0, t-1. b 멤버가 받는 파티션: t-2",
        "broker 1 hums a tune",
    ]


def test_a_paused_view_shows_its_events_later(ui, cluster):
    page = ui.open("events")
    event = page.locator(".events li").filter(has_text="topic paused was created")
    expect(page.locator(".events li").first).to_be_visible()
    page.get_by_role("button", name="Pause").click()
    with page.expect_response("**/api/cluster"):  # The page is redrawn with each answer.
        cluster.create_topic("paused", 1)
    expect(event).to_have_count(0)
    page.get_by_role("button", name="Continue").click()
    expect(event).to_be_visible()


def test_events_appear_when_the_cluster_starts_later(ui):
    page = ui.open()
    page.route("**/api/events?*", lambda route: route.fulfill(status=503))
    ui.go(page, "events")
    expect(page.get_by_text("the connection is lost")).to_be_visible()
    page.unroute("**/api/events?*")
    expect(page.locator(".events li").first).to_be_visible()
    expect(page.get_by_text("the connection is lost")).to_have_count(0)


@pytest.mark.long
def test_hidden_tabs_leave_the_connections_to_others(ui):
    context = ui.open().context
    tabs = [context.new_page() for _ in range(MAX_BROWSER_CONNECTIONS)]
    for tab in tabs:
        ui.go(tab, "events")
        expect(tab.locator(".events li").first).to_be_visible()
        tab.evaluate(HIDE, True)
    ui.go(context.new_page(), "overview")
    with tabs[0].expect_response("**/api/events?*"):
        tabs[0].evaluate(HIDE, False)


def test_without_the_token_the_page_is_read_only(ui):
    page = ui.browser.new_page()
    ui.go(page, "overview")
    expect(page.locator(".read-only")).to_contain_text("no token")
    ui.go(page, "topics")
    expect(page.get_by_role("link", name="orders")).to_be_visible()
    expect(page.get_by_role("button", name="Create topic")).to_have_count(0)


def test_a_fast_partition_is_shown_in_large_steps(scripts):
    kinds, end, is_sampled = scripts.evaluate(
        """async () => {
            const { Player } = await import("/static/live/player.js");
            const player = new Player();
            const nodes = { replicas: [1, 2], isr: [1, 2], down: [], links: [] };
            const state = { leader: 1, epoch: 1, ...nodes };
            for (let end = 0; end <= 100_000; end += 100) {
                player.add({ ...state, ends: { 1: end, 2: end }, flushed: end, watermark: end });
            }
            const kinds = [];
            while (player.forward()) kinds.push(player.current.kind);
            const { delivered, is_sampled: isSampled } = player.current.state;
            return [kinds, delivered, isSampled];
        }"""
    )
    assert kinds == ["append", "flush", "replicate", "commit", "deliver"]
    assert (end, is_sampled) == (100_000, True)


def test_own_records_travel_together_but_not_past_a_failure(scripts):
    steps = scripts.evaluate(
        """async () => {
            const { Player } = await import("/static/live/player.js");
            const player = new Player();
            const add = (end, down = []) => player.add({
                leader: 1, epoch: 1, replicas: [1, 2, 3], isr: [1, 2], down, links: [],
                ends: { 1: end, 2: end }, flushed: end, watermark: end,
            });
            add(0);
            add(1);
            player.forward();
            add(2);
            add(3);
            add(4, [3]);
            return Array.from({ length: 6 }, () => {
                player.combineRecords(4);
                player.forward();
                return [player.current.kind, player.current.values.to];
            });
        }"""
    )
    together = [[kind, 3] for kind in ("append", "flush", "replicate", "commit", "deliver")]
    assert steps == [*together, ["append", 4]]


@pytest.mark.parametrize("shown", range(1, 6))
def test_a_state_that_arrives_between_the_steps_of_a_record_leaves_none_out(scripts, shown):
    steps = scripts.evaluate(
        """async (shown) => {
            const { Player } = await import("/static/live/player.js");
            const player = new Player();
            const add = (end) => player.add({
                leader: 1, epoch: 1, replicas: [1, 2], isr: [1, 2], down: [], links: [],
                ends: { 1: end, 2: end }, flushed: end, watermark: end,
            });
            add(3);
            add(4);
            const steps = [];
            for (player.combineRecords(4); player.forward(); player.combineRecords(4)) {
                const { kind, values } = player.current;
                if (steps.push([kind, values.from, values.to]) === shown) add(4);
            }
            return steps;
        }""",
        shown,
    )
    assert steps == [[kind, 3, 4] for kind in ("append", "flush", "replicate", "commit", "deliver")]


def test_the_response_follows_the_commit_although_the_next_report_has_a_lower_watermark(scripts):
    steps = scripts.evaluate(
        """async () => {
            const { stepsBetween } = await import("/static/live/steps.js");
            const committed = {
                leader: 1, epoch: 1, replicas: [1, 2], isr: [1, 2], down: [], links: [],
                ends: { 1: 4, 2: 4 }, flushed: 4, watermark: 4, delivered: 3,
                epochs: [[1, 0]], records: [],
            };
            const elected = { leader: 2, epoch: 2, epochs: [[1, 0], [2, 4]], watermark: 3 };
            return stepsBetween(committed, { ...committed, ...elected }).map(
                ({ kind, state }) => [kind, state.watermark, state.delivered],
            );
        }"""
    )
    assert steps == [["elect", 4, 3], ["deliver", 4, 4]]


@pytest.mark.parametrize("is_early", [False, True])
def test_the_response_that_is_derived_again_knows_the_acks_of_its_record(scripts, is_early):
    steps = scripts.evaluate(
        """async (isEarly) => {
            const { stepsBetween } = await import("/static/live/steps.js");
            const committed = {
                leader: 1, epoch: 1, replicas: [1, 2], isr: [1, 2], down: [], links: [],
                ends: { 1: 4, 2: 4 }, flushed: 4, watermark: 4, delivered: 3,
                epochs: [[1, 0]], logs: {}, records: [{ offset: 3, epoch: 1, isEarly }],
            };
            const steps = stepsBetween(committed, committed);
            return steps.map(({ kind, values }) => [kind, values.acks]);
        }""",
        is_early,
    )
    assert steps == [["deliver", 1 if is_early else "all"]]


def test_the_live_picture_explains_a_failover(ui):
    page = ui.open("live/payments/0", viewport=LAPTOP)
    page.get_by_label("Speed").select_option("Fast")
    sentence = page.locator(".sentence > p")
    write = page.get_by_role("button", name="Write a record", exact=True)
    write.click()
    expect(sentence).to_contain_text("record 0 is acknowledged")

    leader = page.locator(".row").filter(has_text="leader")
    leader.get_by_role("button", name="Kill").click()
    elected = page.locator(".history li, .sentence > p").filter(has_text="is the new leader")
    expect(elected.first).to_contain_text("no acknowledged record is lost")
    expect(page.locator(".ledger")).to_contain_text("This record is still there.")
    expect(page.get_by_text("Why no record is lost")).to_be_in_viewport(ratio=1)
    expect(page.get_by_text("Consumers read only what is safe")).to_be_in_viewport(ratio=1)
    write.click()
    expect(sentence).to_contain_text("record 1 is acknowledged")
    page.get_by_role("button", name="Step back").click()
    expect(sentence).to_contain_text("The high watermark rises to 2")
    expect(page.locator(".sentence")).to_contain_text("The picture is paused")
    expect(page.locator(".ledger")).to_contain_text("1 acknowledged. 1 record without a response")
    page.get_by_role("button", name="Step forward").click()
    ui.go(page, "topics")
    ui.go(page, "live/payments/0")
    expect(page.locator(".ledger")).to_contain_text("Records you wrote here: 2 acknowledged.")


def test_the_live_picture_says_why_no_node_takes_over(ui, cluster):
    cluster.recover()
    page = ui.open("live/payments/0", viewport=LAPTOP)
    page.get_by_label("Speed").select_option("Fast")
    for role in ("in sync", "leader"):
        row = page.locator(".row").filter(has_text=role).first
        row.get_by_role("button", name="Kill").click()
        expect(page.get_by_text("does not respond any more").first).to_be_visible()
    expect(page.locator(".sentence")).to_contain_text("but only 1 of 3 runs. Start another one.")


@pytest.mark.long
def test_the_live_picture_of_a_deleted_topic_continues_when_it_returns(ui, cluster):
    cluster.recover()
    cluster.create_topic("phoenix", 1, replicas=2)
    page = ui.open("live/phoenix/0", viewport=LAPTOP)
    page.get_by_label("Speed").select_option("Fast")
    write, sentence = (
        page.get_by_role("button", name="Write a record", exact=True),
        page.locator(".sentence"),
    )
    write.click()
    expect(sentence).to_contain_text("record 0 is acknowledged")
    with AdminClient(bootstrap_servers=cluster.bootstrap_servers) as admin:
        admin.delete_topics(["phoenix"])
    expect(page.get_by_text("the cluster has no topic 'phoenix'")).to_be_visible()
    cluster.create_topic("phoenix", 1, replicas=2)
    expect(page.get_by_text("the cluster has no topic 'phoenix'")).to_have_count(0)
    expect(page.locator(".ledger")).to_have_count(0)
    write.click()
    expect(sentence).to_contain_text("record 0 is acknowledged")
    expect(page.get_by_text("reports only the high watermark")).to_have_count(0)


def test_back_in_the_live_picture_selects_the_previous_partition(ui, cluster):
    cluster.recover()
    cluster.create_topic("spread", 3, replicas=1)
    page = ui.open("topics")
    expect(page.get_by_role("link", name="spread")).to_be_visible()
    ui.go(page, "live/spread/0")
    partition = page.get_by_label("Partition")
    for index in ("1", "2"):
        with page.expect_response(f"**/spread/partitions/{index}/live?*"):
            partition.select_option(index)
    with page.expect_response("**/spread/partitions/1/live?*"):
        page.go_back()
    expect(partition).to_have_value("1")


def test_the_live_picture_does_not_return_after_the_reader_has_left(ui):
    page = ui.open()
    page.evaluate(
        """() => {
            const { fetch } = window;
            window.fetch = async (path, options) => {
                const response = await fetch(path, options);
                if (path !== "./api/topics") return response;
                const text = await response.text();
                const leave = async () => {
                    window.fetch = fetch;
                    location.hash = "#/topics";
                    return text;
                };
                return { ok: true, text: leave };
            };
            location.hash = "#/live";
        }"""
    )
    expect(page.get_by_role("link", name="payments")).to_be_visible()
    expect(page.get_by_role("heading", level=1)).to_have_text("Topics")


def test_a_failed_addition_of_a_node_can_be_repeated(ui, cluster):
    cluster.recover()
    page = ui.open()
    page.route("**/api/nodes", lambda route: route.fulfill(status=400, json={"error": "no room"}))
    page.get_by_role("button", name="Add a node").click()
    expect(page.get_by_text("no room")).to_be_visible()
    expect(page.get_by_role("button", name="Add a node")).to_be_enabled()


def test_links_between_nodes_can_be_cut(ui, cluster):
    page = ui.open()
    cut = page.get_by_role("button", name=re.compile("^Cut 1 . 3$"))
    restore = page.get_by_role("button", name=re.compile("^Restore 1 . 3$"))
    cut.click()
    expect(page.get_by_text("nodes 1 and 3 cannot reach each other")).to_be_visible()
    restore.click()
    expect(cut).to_be_visible()


def test_the_overview_names_topics_with_one_replica(ui, cluster):
    cluster.recover()
    cluster.create_topic("solitary", 1, replicas=1)
    page = ui.open(locale="ko")
    expect(page.locator(".health")).to_contain_text(re.compile("복제본이 하나뿐인 토픽.*solitary"))


@pytest.mark.parametrize("is_controller", [True, False], ids=["controller", "majority"])
def test_a_cluster_without_a_controller_is_not_well(ui, cluster, is_controller):
    cluster.recover()
    page = ui.open()
    expect(page.locator("[data-node] .role")).to_be_visible()

    def stop(route):
        """Stop the controller, or the two nodes without which it cannot change anything."""
        cluster = route.fetch().json()
        for node in cluster["nodes"]:
            if (node["id"] == cluster["controller_id"]) is is_controller:
                node["state"] = "unavailable"
        route.fulfill(json=cluster)

    page.route("**/api/cluster", stop)
    page.reload()
    warning = "no controller at present" if is_controller else "no majority is left"
    expect(page.locator(".health")).to_contain_text(warning)
    expect(page.locator("[data-node] .role")).to_have_count(0)


def test_a_controller_that_is_not_a_broker_is_enough(ui, cluster):
    cluster.recover()
    page = ui.open()

    def answer(route):
        route.fulfill(json=route.fetch().json() | {"controller_id": 3000, "voters": [3000, 3001]})

    page.route("**/api/cluster", answer)
    page.reload()
    expect(page.locator("[data-node].running")).to_have_count(3)
    expect(page.get_by_text(re.compile("no controller|no majority"))).to_have_count(0)


def test_half_of_the_voters_are_no_majority(ui):
    page = ui.open()
    found = page.evaluate(
        """async () => {
            const { hasMajority } = await import("/static/views/nodes.js");
            const voters = [1, 2, 3, 4];
            return [3, 2].map((running) => hasMajority({
                voters,
                nodes: voters.map((id) => ({ id, state: id <= running ? "running" : "paused" })),
            }));
        }"""
    )
    assert found == [True, False]


def test_groups_have_their_lag(ui):
    page = ui.open("groups")
    expect(page.get_by_role("row", name="billing")).to_contain_text("no members1")


def test_a_share_group_shows_the_member_with_each_record(ui, cluster):
    page = ui.open("groups/packers/configs")
    errors = watch_errors(page)
    page.get_by_role("button", name="Change: share.auto.offset.reset").click()
    page.get_by_role("dialog").get_by_label("Value").fill("earliest")
    page.get_by_role("dialog").get_by_role("button", name="Change").click()
    expect(page.get_by_role("row", name="share.auto.offset.reset")).to_contain_text("dynamic")
    options = {"bootstrap_servers": cluster.bootstrap_servers, "max_poll_records": 1}
    with (
        ShareConsumer("orders", group_id="packers", client_id="first", **options) as first,
        ShareConsumer("orders", group_id="packers", client_id=HTML, **options) as second,
    ):
        first.getone(), second.getone()
        for view in ("groups/packers", "live/orders/0"):
            ui.go(page, view)
            expect(page.locator(".runs .locked")).to_contain_text(["first", HTML])
    ui.go(page, "groups/packers")
    page.get_by_role("button", name="Delete").click()
    page.get_by_role("dialog").get_by_role("button", name="Delete").click()
    expect(page.get_by_role("row", name="billing")).to_contain_text("classic")
    expect(page.get_by_role("row", name="packers")).to_have_count(0)
    assert errors == []


def test_a_group_whose_members_are_unknown_has_its_lag(ui):
    page = ui.open()

    def answer(route):
        """Describe the group like a Streams group (KIP-1071)."""
        route.fulfill(json=route.fetch().json() | {"type": None, "state": None, "members": []})

    page.route("**/api/groups/billing", answer)
    ui.go(page, "groups/billing")
    expect(page.get_by_role("row", name="orders-0")).to_be_visible()
    expect(page.get_by_text("No consumer of this group runs")).to_have_count(0)


@pytest.mark.long
def test_a_record_with_acks_1_is_lost_with_its_leader(ui, cluster):
    cluster.recover()
    page = ui.open("live/orders/0", viewport=LAPTOP)
    page.get_by_label("Speed").select_option("Fast")
    expect(page.locator(".row").filter(has_text="in sync")).to_have_count(2)
    page.get_by_role("button", name="A response comes too early").click()
    watcher = ui.browser.new_page()  # It has no token.
    ui.go(watcher, "live/orders/0")
    watcher.get_by_label("Speed").select_option("Fast")
    write = page.get_by_role("button", name="Freeze, and write with acks=1")
    for count in (1, 2):  # The answer to a follower's last request may still contain the first.
        write.click()
        expect(page.locator(".ledger")).to_contain_text(f"{count} acknowledged")
    page.locator(".row").filter(has_text="leader").get_by_role("button", name="Kill").click()
    for count in (1, 0):
        page.get_by_role("button", name="Continue").first.click()
        expect(page.get_by_role("button", name="Continue")).to_have_count(count)
    expect(page.get_by_text("Only the failed leader had it, so it is lost.")).to_be_in_viewport()
    expect(page.locator(".ledger")).to_contain_text("lost")
    expect(watcher.get_by_text("this is how a record is lost")).to_be_visible()
    watcher.close()


def test_a_cut_link_is_a_step(scripts):
    texts = scripts.evaluate(
        """async () => {
            const { stepsBetween } = await import("/static/live/steps.js");
            const { t } = await import("/static/language.js");
            const whole = {
                leader: 1, epoch: 1, replicas: [1, 2], isr: [1, 2], down: [], links: [],
                ends: { 1: 0, 2: 0 }, flushed: 0, watermark: 0, delivered: 0,
            };
            const cut = { ...whole, links: [[1, 2]] };
            return [...stepsBetween(whole, cut), ...stepsBetween(cut, whole)].map(
                ({ kind, values }) => t(`step.${kind}`, values),
            );
        }"""
    )
    assert texts == [
        "The link between nodes 1 and 2 is cut: they cannot reach each other.",
        "Nodes 1 and 2 can reach each other again.",
    ]


def test_an_election_is_a_step_when_the_new_leader_has_reported_its_records(scripts):
    steps = scripts.evaluate(
        """async () => {
            const { Player } = await import("/static/live/player.js");
            const [player, steps] = [new Player(), []];
            const before = {
                leader: 1, epoch: 1, replicas: [1, 2, 3], isr: [1, 2, 3], down: [], links: [],
                ends: { 1: 9, 2: 7, 3: 9 }, flushed: 9, watermark: 7, epochs: [[1, 0]],
            };
            const elected = { ...before, leader: 2, epoch: 2, ends: {} };
            // Node 2 had fetched record 7, and has appended a new record 8.
            const reported = { ...elected, ends: { 2: 9 }, epochs: [[1, 0], [2, 8]] };
            for (const each of [before, elected, reported]) player.add(each);
            while (player.forward()) steps.push(player.current);
            return steps.map(({ kind, values }) => [kind, values.nodes, values.from]);
        }"""
    )
    assert steps[:3] == [["elect", None, None], ["abandon", [1, 3], 8], ["append", None, 8]]


def test_a_picture_that_begins_without_a_leader_repeats_no_old_steps(scripts):
    kinds = scripts.evaluate(
        """async () => {
            const { Player } = await import("/static/live/player.js");
            const player = new Player();
            const nodes = { replicas: [1, 2], isr: [1, 2], down: [], links: [] };
            const state = { leader: 2, epoch: 1, ...nodes };
            player.add({ ...state, ends: {}, flushed: 0, watermark: 0 });
            player.add({ ...state, leader: 1, ends: { 1: 9 }, flushed: 9, watermark: 9 });
            return [player.current.kind, player.current.state.watermark, player.forward()];
        }"""
    )
    assert kinds == ["begin", 9, False]


@pytest.mark.long
def test_the_caption_of_the_high_watermark_stays_inside_the_picture(ui):
    page = ui.open()
    for language in ("en", "ko"):
        outside = page.evaluate(
            """async () => {
                const { picture, Layout } = await import("/static/live/picture.js");
                const { create } = await import("/static/dom.js");
                const outside = [];
                const still = { leader: 1, replicas: [1], isr: [1], down: [], links: [] };
                for (const width of [300, 700, 760, 1000]) for (let end = 0; end < 20; end += 1) {
                    const offsets = { flushed: end, watermark: end, delivered: end };
                    const layout = new Layout(width, 16, true);
                    const element = create(picture(
                        { ...still, ...offsets, ends: { 1: end } }, layout, () => null,
                    ));
                    element.style.width = `${width}px`;
                    document.body.append(element);
                    const [text, frame] = [".watermark text", "svg"].map((name) => (
                        element.querySelector(name).getBoundingClientRect()
                    ));
                    if (text.left < frame.left || text.right > frame.right) {
                        outside.push([width, end]);
                    }
                    element.remove();
                }
                return outside;
            }"""
        )
        assert outside == [], language
        page.get_by_role("button", name="한국어").or_(
            page.get_by_role("button", name="English")
        ).click()


def test_an_old_answer_does_not_replace_the_steps_of_a_new_connection(ui):
    page = ui.open()
    held = []
    page.route("**/partitions/0/live?*", lambda route: route.fulfill(status=503), times=1)
    page.route("**/api/topics/orders", held.append, times=1)
    ui.go(page, "live/orders/0")
    expect(page.locator(".sentence > p")).to_contain_text("This is the partition now.")
    with page.expect_response("**/api/topics/orders"):
        held[0].continue_()
    with page.expect_response("**/api/cluster"):  # The page is redrawn with each answer.
        pass
    expect(page.get_by_text("reports only the high watermark")).to_have_count(0)


def test_errors_have_the_language_of_the_page(ui, cluster):
    cluster.recover()
    page = ui.open("topics/orders/records", locale="ko")
    expect(page.locator(".records li").first).to_be_visible()
    message = {"error": "the cluster has no topic 'orders'"}
    page.route("**/messages?*", lambda route: route.fulfill(status=404, json=message))
    page.get_by_label("포함").fill("12")
    page.keyboard.press("Enter")
    expect(page.get_by_text("클러스터에 orders 토픽이 없습니다")).to_be_visible()
    page.route("**/api/cluster", lambda route: route.abort())
    gone = page.get_by_text("웹 UI가 응답하지 않습니다")
    expect(gone).to_be_visible()
    assert gone.evaluate("element => element.closest('[lang]').lang") == "ko"


def test_records_written_while_the_tab_is_hidden_appear_later(ui, cluster):
    cluster.recover()
    cluster.create_topic("followed", 1, replicas=1)
    page = ui.open("topics/followed")
    with page.expect_response("**/followed/tail?*"):
        page.get_by_label("Show").select_option("New ones as they arrive")
    rows = page.locator(".records li")
    with Producer(bootstrap_servers=cluster.bootstrap_servers) as producer:
        producer.send_and_wait("followed", b"seen")
        expect(rows).to_have_text([re.compile("seen")])
        page.evaluate(HIDE, True)
        producer.send_and_wait("followed", b"missed")
    page.evaluate(HIDE, False)
    expect(rows).to_have_text([re.compile("missed"), re.compile("seen")])


def test_new_records_are_drawn_after_the_reader_returns_to_them(scripts):
    scripts.evaluate(
        """async () => {
            const { RecordsPart } = await import("/static/views/records.js");
            const { create, h } = await import("/static/dom.js");
            const sources = [];
            window.EventSource = class extends EventTarget {
                constructor() {
                    super();
                    sources.push(this);
                }
                close() {}
            };
            window.fetch = () => new Promise(() => {});
            const app = { redraw() {} };
            const part = new RecordsPart("orders", app);
            const choose = (position) => {
                const list = create(h("div", null, part.render([]))).querySelector("select");
                list.value = position;
                list.dispatchEvent(new Event("change"));
            };
            const arrive = () => sources.at(-1).dispatchEvent(new MessageEvent(
                "messages", { data: '{"messages": [], "skipped": 0, "next": "0:1"}' },
            ));
            choose("tail");
            arrive();
            choose("newest");
            choose("tail");
            app.redraw = () => { document.body.id = "drawn"; };
            arrive();
        }"""
    )
    expect(scripts.locator("#drawn")).to_be_visible()
