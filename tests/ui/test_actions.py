"""The buttons that change a cluster, in Chromium: what they ask, hit and say."""

import base64
import itertools
import json
import re
from datetime import UTC, datetime, timedelta
from urllib.parse import quote

import msgpack
import pytest
from playwright.sync_api import expect

from minikafka import NewTopic, sync
from minikafka.ui.guard import TOKEN_HEADER

from ..support.dead_letters import new_shop
from ..support.queue_admin import envelope
from .browser import BLOCK_STORAGE, PROGRAM, double_click
from .desk import desk as desk
from .desk import shared as shared

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

PHONE = {"width": 390, "height": 800}
NOON = datetime(2020, 1, 1, 12, tzinfo=UTC)


def test_a_purge_names_all_records_and_spares_a_topic_without_waiting_ones(desk):
    busy, idle = desk.topic(*[b"x"] * 1000), desk.topic(*[b"x"] * 50, suffix="-idle")
    desk.commit({(busy, 0): 997, (idle, 0): 50})
    page = desk.open(f"queues/{desk.name}")
    desk.press("Purge waiting jobs")
    expect(desk.dialog).to_contain_text("Delete 3 waiting jobs?")
    expect(desk.dialog.get_by_role("listitem")).to_have_text([f"1,000 records of the topic {busy}"])
    desk.press("Delete")
    expect(desk.messages).to_contain_text("Purged 3 waiting jobs.")
    assert (len(desk.values(busy)), len(desk.values(idle))) == (0, 50)
    desk.ui.go(page, f"groups/{desk.name}")
    expect(page.locator(".facts")).to_contain_text("Lag0 records")
    expect(page.get_by_role("row", name=f"{busy}-0")).to_contain_text("3 deleted unread")


def test_a_purge_spares_the_jobs_that_came_after_its_question(desk):
    send = desk.queue()
    desk.tasks.enqueue_many([send.job("shown") for _ in range(5)])
    desk.open(f"queues/{desk.name}")
    desk.press("Purge waiting jobs")
    expect(desk.dialog).to_contain_text("Delete 5 waiting jobs?")
    desk.tasks.enqueue_many([send.job("later") for _ in range(30)])
    desk.press("Delete")
    expect(desk.messages).to_contain_text("Purged 5 waiting jobs.")
    assert desk.waiting() == ["later"] * 30


def test_a_double_click_does_not_retry_the_job_that_moves_under_the_pointer(desk):
    desk.queue("dead 1", "dead 2", "dead 3")
    page = desk.open(f"queues/{desk.name}")
    rows = page.locator(".jobs.dead tbody tr")
    expect(rows).to_have_count(3)
    desk.press("Retry job")
    expect(desk.messages).to_contain_text("is due now.")
    expect(desk.messages).to_contain_text("until you start a worker")
    expect(rows).to_have_count(2)
    desk.button("Retry job").hover()  # The result has moved the rows.
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)
    assert (page.locator("[aria-busy]").count(), len(desk.waiting())) == (0, 1)


def test_a_number_is_read_as_the_page_prints_it_or_refused(desk):
    page = desk.open("topics")
    desk.press("Create topic")
    for text in ("12개", "0", "", "1,0", "1e3", "-1"):
        desk.fill(name=desk.name, partitions=text)
        desk.press("Create")
        expect(desk.dialog.get_by_role("alert")).to_contain_text("Enter a whole number, 1 or more.")
    desk.fill(partitions="1,000")
    page.route("**/api/topics", lambda e: e.abort() if e.request.post_data else e.continue_())
    with page.expect_request(lambda request: request.method == "POST") as sent:
        desk.press("Create")
    assert sent.value.post_data_json["partitions"] == 1000
    assert desk.name not in desk.admin.list_topics()


def test_a_reset_names_every_partition_and_sets_what_it_has_shown(desk):
    names = [desk.topic(b"x", suffix=f"-{each}", partitions=6) for each in "abc"]
    desk.commit({(name, index): 0 for name in names for index in range(6)})
    desk.open(f"groups/{desk.name}")
    desk.press("Reset offsets")
    desk.fill(to="end")
    desk.press("Continue")
    expect(desk.dialog).to_contain_text(f"18 partitions of: {', '.join(names)}.")
    expect(desk.dialog.get_by_role("row")).to_have_count(1 + 18)
    desk.write(names[0], b"later")
    desk.press("Reset offsets")
    expect(desk.messages).to_contain_text("Reset the offsets of 18 partitions.")
    assert [desk.committed()[name, 0] for name in names] == [1, 1, 1]


def test_a_reset_is_refused_if_the_group_has_moved_since_the_question(desk):
    desk.commit({(desk.topic(b"a", b"b"), 0): 1})
    desk.open(f"groups/{desk.name}")
    desk.press("Reset offsets", "Continue")
    expect(desk.dialog.get_by_role("table")).to_be_visible()
    desk.commit({(desk.name, 0): 2})
    desk.press("Reset offsets")
    expect(desk.dialog.get_by_role("alert")).to_contain_text("changed in the meantime")
    assert desk.committed() == {(desk.name, 0): 2}


def test_a_group_is_reset_to_an_offset_or_a_time_in_one_topic(desk):
    chosen, other = desk.topic(suffix="-a"), desk.topic(b"x", suffix="-b")
    for hours, count in (0, 1200), (2, 1):
        time_ms = int((NOON + timedelta(hours=hours)).timestamp() * 1000)
        desk.write(chosen, *[b"x"] * count, timestamp_ms=time_ms)
    desk.commit({(chosen, 0): 5, (other, 0): 0})
    desk.open(f"groups/{desk.name}", timezone_id="Asia/Seoul")
    for to, name, text, offset in (
        ("offset", "offset", "1,000", 1000),
        ("timestamp", "time", "2020-01-01T22:00", 1200),
    ):
        desk.press("Reset offsets")
        desk.fill(topic=chosen, to=to)
        desk.press("Continue")
        expect(desk.dialog.get_by_role("alert")).to_contain_text("Enter a")
        desk.fill(**{name: text})
        desk.press("Continue", "Reset offsets")
        expect(desk.dialog).to_have_count(0)
        assert desk.committed() == {(chosen, 0): offset, (other, 0): 0}


@pytest.mark.parametrize(
    ("view", "button", "action", "field", "text", "reason"),
    [
        ("topics/{}", "Write a record", "Write", "value", "x" * 2000, "The record is too large"),
        ("topics", "Create topic", "Create", "name", "{}", "already exists"),
        ("topics/{}/configs", "Change: max.message.bytes", "Change", "value", "soon", "soon"),
    ],
    ids=["record", "topic", "config"],
)
def test_a_form_keeps_its_input_after_a_refusal(desk, view, button, action, field, text, reason):
    desk.admin.create_topics([NewTopic(desk.name, 1, 1, {"max.message.bytes": "50"})])
    page = desk.open(view.format(desk.name))
    desk.press(button)
    desk.fill(**{field: text.format(desk.name)})
    desk.press(action)
    expect(desk.dialog.get_by_role("alert")).to_contain_text(reason)
    page.route("**/api/**", lambda route: route.abort())
    desk.press(action)
    expect(desk.dialog.get_by_role("alert")).to_contain_text("The web UI has not answered")
    expect(desk.dialog.get_by_text("Failed to fetch")).to_be_hidden()
    expect(desk.dialog.locator(f"[name={field}]")).to_have_value(text.format(desk.name))


@pytest.mark.long
def test_an_open_job_shows_its_present_state(desk):
    send = desk.queue("retrying")
    desk.open(f"queues/{desk.name}")
    job = desk.open_job("retrying")
    expect(job).to_contain_text("Retrying")
    desk.press("Run retries now")
    expect(desk.messages).to_contain_text("1 retry is due now.")
    expect(desk.messages).to_contain_text("until you start a worker")
    desk.queues.run(desk.tasks)
    expect(job).to_contain_text("Finished or deleted")
    expect(job.get_by_role("button")).to_have_count(0)
    send.enqueue("purged")
    expect(desk.open_job("purged")).to_contain_text("Waiting")
    desk.press("Purge waiting jobs", "Delete")
    expect(job).to_contain_text("Finished or deleted")


def test_waiting_leaves_out_a_cancelled_job_of_a_paused_queue(desk):
    send = desk.queue()
    desk.tasks.enqueue_many(map(send.job, ("first", "second", "third")))
    page = desk.open(f"queues/{desk.name}")
    desk.press("Pause queue", "Pause queue")
    expect(desk.messages).to_contain_text("Paused the queue.")
    desk.open_job("second")
    desk.press("Cancel job", "Cancel job")
    expect(page.get_by_role("article")).to_contain_text("Cancelled")
    expect(page.locator(".facts dd").first).to_have_text("2")


def test_a_resend_says_why_it_skips_a_letter(desk):
    job = desk.queue().enqueue("dead")
    desk.queues.run(desk.tasks)
    place = {"topic": desk.topic(), "partition": "0", "offset": "7"}
    without_copy = desk.topic(suffix=".dead")
    desk.write(
        without_copy, None, headers=[(f"__dlq.errors.{k}", place[k].encode()) for k in place]
    )
    page = desk.open("topics")
    for topic, reason in (
        (desk.tasks.names.dead_letter_topic, "Skipped 1 cancelled job."),
        (without_copy, "whose original record cannot be read any more"),
    ):
        desk.ui.go(page, f"topics/{topic}")
        expect(page.get_by_role("heading", level=1)).to_have_text(topic)
        page.locator(".records summary").click()
        desk.tasks.cancel(job.id)  # Only now, because a cancelled letter gets no button.
        page.get_by_role("button", name="Resend to").click()
        expect(desk.messages.locator(".message.warning")).to_contain_text(reason)
        expect(desk.messages.locator(".ok")).to_have_count(0)


def test_a_resend_leaves_out_the_letters_that_came_after_its_question(desk):
    shop = new_shop(desk.broker.bootstrap_servers)
    shop.fail([b"shown"])
    desk.open(f"topics/{shop.dead}")
    desk.press("Resend dead letters", "Continue")
    expect(desk.dialog).to_contain_text(f"Resend 1 dead letter? Every group of {shop.topic} reads")
    shop.fail([b"later"])
    desk.press("Resend")
    expect(desk.messages.locator(".message")).to_contain_text(["1 dead letter resent."])
    assert shop.values() == [b"shown"]


def test_a_resend_is_refused_if_its_topic_was_created_again_since_the_question(desk):
    shop = new_shop(desk.broker.bootstrap_servers)
    shop.fail([b"shown"])
    desk.open(f"topics/{shop.dead}")
    desk.press("Resend dead letters", "Continue")
    expect(desk.dialog).to_contain_text("Resend 1 dead letter?")
    desk.admin.delete_topics([shop.dead])
    desk.admin.create_topics([NewTopic(shop.dead, 1, 1)])
    shop.fail([b"other"])
    with desk.page.expect_response("**/resend"):
        desk.press("Resend")
    assert shop.values() == []
    expect(desk.dialog.get_by_role("alert")).to_contain_text("created again")


def test_a_second_enter_does_not_send_a_form_again(desk):
    page, held = desk.open(f"topics/{desk.topic()}"), []
    page.route("**/messages", lambda route: held.append(route))
    desk.press("Write a record")
    desk.fill(key="alice")
    with page.expect_request("**/messages"):
        for _ in range(2):
            page.keyboard.press("Enter")
    with page.expect_response("**/icon.svg"):  # Earlier requests are held by then.
        page.evaluate("void fetch('./static/icon.svg')")
    assert len(held) == 1
    held[0].continue_()
    expect(desk.messages).to_contain_text("at offset 0")


def test_a_repeated_error_is_shown_once_and_only_a_change_leaves_a_doubt(desk):
    def refuse(route) -> None:
        route.fulfill(status=503, json={"error": "timed out", "code": "NO_RESPONSE"})

    page = desk.open(f"topics/{desk.topic(b'x')}")
    alert = page.get_by_role("alert")
    page.route("**/delete-records", refuse, times=2)
    for _ in range(2):
        desk.press("Empty topic")
        expect(page.locator("button[aria-busy]")).to_have_count(0)
    expect(alert).to_have_count(1)
    expect(alert.locator(".state")).to_have_text(re.compile(r"its nodes are running\.$"))
    desk.press("Empty topic")
    expect(desk.dialog).to_be_visible()
    page.route("**/delete-records", refuse)
    desk.press("Delete")
    expect(desk.dialog.get_by_role("alert")).to_contain_text("may or may not have been made")


def test_a_name_with_html_stays_text_in_questions_results_and_errors(desk):
    group = f"<img src=x>{desk.name}"
    desk.admin.alter_group_offsets(group, {(desk.topic(b"x"), 0): 1})
    page = desk.open(f"groups/{quote(group)}")
    desk.press("Reset offsets", "Continue")
    expect(desk.dialog).to_contain_text(group)
    desk.press("Cancel", "Delete", "Delete")
    expect(desk.messages).to_contain_text(group)
    desk.ui.go(page, f"groups/{quote(group)}")
    expect(page.locator(".notice")).to_contain_text(group)


def test_a_dialog_closes_when_the_reader_goes_back(desk):
    first, second = desk.topic(), desk.topic(suffix="-b")
    page = desk.open(f"topics/{first}")
    desk.ui.go(page, f"topics/{second}")
    expect(page.get_by_role("heading", level=1)).to_have_text(second)
    desk.press("Delete")
    expect(desk.dialog).to_contain_text(second)
    page.go_back()
    expect(desk.dialog).to_have_count(0)


def test_a_topic_that_was_created_again_since_the_question_stays(desk):
    desk.open(f"topics/{desk.topic()}")
    desk.press("Delete")
    expect(desk.dialog).to_be_visible()
    desk.admin.delete_topics([desk.name])
    desk.topic(b"new")
    desk.press("Delete")
    expect(desk.dialog.get_by_role("alert")).to_contain_text("created again")
    assert desk.values(desk.name) == [b"new"]


def test_a_record_can_be_binary_or_null_and_its_headers_are_trimmed(desk):
    desk.open(f"topics/{desk.topic()}")
    desk.press("Write a record")
    desk.fill(key="AAE=", keyFormat="base64", value="ff!", valueFormat="base64")
    desk.fill(headers="content-type = text")
    desk.press("Write")
    expect(desk.dialog.get_by_role("alert")).to_contain_text("not Base64")
    desk.fill(value="/wA=")
    desk.press("Write")
    expect(desk.messages).to_contain_text("partition 0, at offset 0")
    desk.press("Write a record")
    desk.fill(key="alice", valueFormat="null")
    desk.press("Write")
    expect(desk.messages).to_contain_text("at offset 1")
    assert [(e.key, e.value, e.headers) for e in desk.broker.records(desk.name)] == [
        (b"\0\1", b"\xff\0", (("content-type", b"text"),)),
        (b"alice", None, ()),
    ]


def test_a_topic_is_emptied_except_for_later_records_unless_a_queue_owns_it(desk):
    page = desk.open(f"topics/{desk.topic(b'a', b'b', partitions=2)}")
    desk.press("Empty topic")
    expect(desk.dialog).to_contain_text(f"2 records of the topic {desk.name}")
    desk.write(desk.name, b"later")
    desk.press("Delete")
    expect(page.locator(".records .value")).to_have_text(["later"])
    desk.queue().enqueue("kept")
    desk.ui.go(page, f"topics/{desk.tasks.names.topic}")
    expect(page.get_by_role("heading", level=1)).to_have_text(desk.tasks.names.topic)
    desk.press("Empty topic")
    expect(desk.messages.get_by_role("alert")).to_contain_text("minikafka queue purge")


@pytest.mark.parametrize("position", ["beginning", "tail"])
def test_a_search_finds_each_text_that_the_page_shows(desk, position):
    binary = b"\xff\x00\x01\x02\x03\x04"
    found_by = {
        "김하늘": json.dumps({"name": "김하늘"}).encode(),
        "4711": msgpack.packb({"order": 4711}),
        '"amount": 12,': b'{"amount":12,"unit":"kg"}',
        "ff 00 01": binary,
        base64.b64encode(binary).decode(): binary,
    }
    values = [*dict.fromkeys(found_by.values())]
    page = desk.open("topics")
    with page.expect_response(re.compile(r"/(tail|messages)\?")):
        topic = desk.topic(*(values if position == "beginning" else ()))
        desk.ui.go(page, f"topics/{topic}?position={position}")
    if position == "tail":
        desk.write(topic, *values)
    expect(page.locator(".records .value").filter(has_text="김하늘")).to_be_visible()
    for text, value in found_by.items():
        page.get_by_label("Contains").fill(text)
        page.keyboard.press("Enter")
        expect(page.locator(".records .place")).to_have_text([f"0 : {values.index(value)}"])


def test_the_oldest_records_include_those_without_a_timestamp(desk):
    desk.write(desk.topic(), *[b"undated"] * 5, timestamp_ms=-1)
    desk.write(desk.name, *[b"dated"] * 3)
    page = desk.open(f"topics/{desk.name}?position=beginning")
    expect(page.locator(".records .value")).to_have_text(["undated"] * 5 + ["dated"] * 3)


def test_the_pages_of_a_queue_are_true_beside_an_open_transaction(desk):
    desk.queue().enqueue("before")
    topic = desk.tasks.names.topic
    partition = desk.broker.records(topic)[0].partition
    with sync.Producer(**desk.broker.client_options, transactional_id=desk.name) as producer:
        producer.begin_transaction()
        producer.send_and_wait(topic, envelope("send", "aborted"), partition=partition)
        page = desk.open("queues")
        expect(page.get_by_role("table")).to_be_visible()
        desk.ui.go(page, f"queues/{desk.name}")
        note = page.get_by_text("includes 1 record in or behind an open transaction")
        expect(note).to_be_visible()
        expect(desk.open_job("send")).to_contain_text("before")
        expect(page.get_by_text("aborted")).to_have_count(0)
        producer.abort_transaction()
    expect(note).to_have_count(0)
    desk.queues.run(desk.tasks)
    expect(page.locator(".facts dd").first).to_have_text("0")
    assert desk.calls == ["before"]


def test_every_page_says_near_its_top_why_it_is_read_only(desk):
    desk.page = page = desk.ui.browser.new_page(viewport=PHONE)
    for view in ("overview", "flow", "live", "topics", "groups", "queues", "events"):
        desk.ui.go(page, view)
        expect(page.locator("main > :first-child")).to_contain_text("its address had no token")
    page.goto(f"{desk.ui.url}-of-an-earlier-start")
    expect(page.locator("main > :first-child")).to_contain_text("each start of the web UI")


def test_the_token_works_without_the_storage_of_the_browser(desk):
    desk.page = page = desk.ui.browser.new_page()
    page.add_init_script(BLOCK_STORAGE)
    page.goto(desk.ui.url)
    desk.ui.go(page, f"topics/{desk.topic()}")
    desk.press("Write a record", "Write")
    expect(desk.messages).to_contain_text("at offset 0")


def test_errors_are_korean_and_their_english_details_are_folded(desk):
    desk.admin.create_topics([NewTopic(desk.name, 1, 1, {"cleanup.policy": "compact"})])
    desk.write(desk.name, b"x", key=b"k")
    page = desk.open("topics", locale="ko")
    for view, button, texts, action, reason in (
        ("topics", "토픽 만들기", {"name": "주문"}, "만들기", "영문자"),
        ("topics", "토픽 만들기", {"name": desk.name}, "만들기", "이미 있습니다"),
        (f"topics/{desk.name}", "레코드 쓰기", {}, "쓰기", "키가 있어야"),
        (
            f"topics/{desk.name}/configs",
            "변경: cleanup.policy",
            {"value": "x"},
            "변경",
            "쓸 수 없는",
        ),
    ):
        desk.ui.go(page, view)
        desk.press(button)
        expect(desk.dialog).to_be_visible()
        desk.fill(**texts)
        desk.press(action)
        expect(desk.dialog.locator(".state")).to_contain_text(reason)
        expect(desk.dialog.locator("[lang=en]")).to_be_hidden()
        desk.press("취소")
    expect(page.locator(".title .buttons > *")).to_have_text(
        ["복제 과정 보기", "레코드 쓰기", "토픽 비우기", "삭제"]
    )


def test_errors_cover_nothing_and_leave_after_a_success(desk):
    desk.queue("dead", "retrying")
    page = desk.open(f"queues/{desk.name}", viewport=PHONE)
    for action, button in ("retry", "Run retries now"), ("retry-job", "Retry job"):
        refusal = {"status": 400, "json": {"error": f"{action} has failed"}}
        page.route(f"**/{action}", lambda route, _, e=refusal: route.fulfill(**e), times=1)
        desk.press(button)
    alerts = page.get_by_role("alert")
    expect(alerts).to_have_count(2)
    expect(alerts.last).to_be_in_viewport(ratio=1)
    page.evaluate("scrollTo(0, 0)")
    boxes = [each.bounding_box() for each in (*alerts.all(), page.locator(".path"))]
    assert all(a["y"] + a["height"] <= b["y"] for a, b in itertools.pairwise(boxes))
    desk.press("Run retries now")
    expect(alerts).to_have_count(0)


def test_a_phone_shows_a_long_name_and_the_committed_offsets(desk):
    topic = desk.topic(b"x", suffix="x" * (45 - len(desk.name)))
    letter = {
        "topic": topic,
        "partition": 0,
        "offset": 0,
        "timestamp": 1,
        "error": "",
        "attempts": 1,
    }
    headers = [(f"dead-letter.{name}", str(each).encode()) for name, each in letter.items()]
    desk.write(desk.topic(), b"x", headers=headers)
    desk.commit({(topic, 0): 1})
    page = desk.open(f"topics/{desk.name}", viewport=PHONE)
    page.locator(".records summary").click()
    expect(page.get_by_role("button", name=f"Resend to {topic}")).to_be_in_viewport(ratio=1)
    desk.ui.go(page, f"groups/{desk.name}")
    for column in ("Committed", "Lag"):
        expect(page.get_by_role("columnheader", name=column)).to_be_in_viewport(ratio=1)


def test_an_unknown_name_in_the_address_gets_one_message(desk):
    topic, page = desk.topic(), desk.open("topics")
    for view, reason in (
        ("topics/unknown", "no topic 'unknown'"),
        (f"topics/{topic}?partition=7", "has no partition 7"),
        ("groups/unknown", "no group 'unknown'"),
        (f"live/{topic}/8", "has no partition 8"),
        ("queues/unknown", "no task queue 'unknown'"),
        ("live/missing/0", "no topic 'missing'"),
    ):
        desk.ui.go(page, view)
        expect(page.get_by_text(reason)).to_have_count(1)
        expect(page.get_by_text("Loading …")).to_have_count(0)


BUTTONS = {
    "create a topic": ("topics", "Create topic", "Create"),
    "write a record": ("topics/{name}", "Write a record", "Write"),
    "empty a topic": ("topics/{name}", "Empty topic", "Delete"),
    "delete a topic": ("topics/{name}", "Delete", "Delete"),
    "change a config": ("topics/{name}/configs", "Change: retention.ms", "Change"),
    "reset a group": ("groups/{name}", "Reset offsets", "Continue", "Reset offsets"),
    "delete a group": ("groups/{name}", "Delete", "Delete"),
    "resend all": ("topics/dlq.{queue}", "Resend dead letters", "Continue", "Resend"),
    "resend one": ("topics/dlq.{queue}", "Resend to {queue}", "Resend"),
    "pause": ("queues/{queue}", "Pause queue", "Pause queue"),
    "resume": ("queues/{queue}", "Pause queue", "Pause queue", "Resume queue"),
    "retry all": ("queues/{queue}", "Run retries now"),
    "retry a job": ("queues/{queue}", "Retry job"),
    "cancel a job": ("queues/{queue}", "Cancel job", "Cancel job"),
    "purge waiting": ("queues/{queue}", "Purge waiting jobs", "Delete"),
    "purge delayed": ("queues/{queue}", "Purge delayed jobs", "Delete"),
    "purge dead": ("queues/{queue}", "Purge dead letters", "Delete"),
}
"""The view, and the buttons that lead to a change; the last one makes it."""


@pytest.mark.long
@pytest.mark.parametrize("case", BUTTONS)
def test_a_button_without_the_token_with_the_broker_down_and_clicked_twice(desk, case):
    view, *names = BUTTONS[case]
    if "{queue}" in view:
        desk.queue("dead", "retrying").enqueue("waiting")
    else:
        desk.commit({(desk.topic(b"x"), 0): 1})
    values = {"name": desk.name, "queue": f"minikafka-queue.{desk.name}"}
    *first, last = (each.format(**values) for each in names)
    page = desk.open(view.format(**values))
    if case == "resend one":
        page.locator(".records summary").click()
    if case == "change a config":
        page.get_by_role("searchbox").fill("retention.ms")
    desk.press(*first)
    if case == "create a topic":
        desk.fill(name=f"{desk.name}-new")
    if case == "reset a group":
        expect(desk.dialog.get_by_role("table")).to_be_visible()
    elif first and case != "resume":
        expect(desk.dialog).to_be_visible()
    button, alert = desk.button(last), page.get_by_role("alert")
    expect(button).to_be_visible()

    def without_token(route) -> None:
        is_change = route.request.method != "GET"
        route.continue_(
            headers=route.request.headers | {TOKEN_HEADER.lower(): ""} if is_change else None
        )

    page.route("**/api/**", without_token)
    button.click()
    expect(alert).to_contain_text("its address had no token")
    page.unroute("**/api/**")

    desk.broker.kill()
    button.click()
    expect(alert.last).to_contain_text("The cluster does not respond")
    desk.broker.recover()
    expect(page.locator(".notice")).to_be_empty()

    changes = []
    page.on("request", lambda request: request.method == "GET" or changes.append(request.url))
    double_click(page, button, lambda: expect(desk.messages.locator(".message.ok")).to_be_visible())
    expect(alert.or_(desk.dialog).or_(page.locator("button[aria-busy]"))).to_have_count(0)
    assert len(changes) == 1
