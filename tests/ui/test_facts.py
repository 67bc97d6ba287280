"""The pages of topics, groups and queues in Chromium: what they show is true, or marked as old.

tests/kafka runs most of these tests with Apache Kafka too.
"""

import dataclasses
import re
from datetime import UTC, datetime, timedelta

import pytest
from playwright.sync_api import expect

from minikafka import NewTopic, TopicPartition, sync
from minikafka.tasks import Job
from minikafka.testing import Broker, Cluster

from ..support.waiting import block_until
from .browser import PROGRAM
from .desk import desk as desk
from .desk import with_ui

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]

ORDER = "3f2a1709-5b1c-4d6e-8f70-9a0b1c2d3e4f"


@pytest.fixture(
    scope="module",
    params=[
        pytest.param((Broker,), id="one node"),
        pytest.param((Cluster,), id="three nodes", marks=[pytest.mark.long, pytest.mark.heavy]),
        pytest.param((Broker, "--secure"), id="secure", marks=pytest.mark.long),
    ],
)
def shared(request):
    kind, *options = request.param
    with kind(*options) as cluster:
        yield from with_ui(cluster)


def open_new_records(desk, topic: str):
    """Return the page with the new records of a topic, once it is listening."""
    page = desk.open("topics")
    with page.expect_response(re.compile(r"/tail\?")):
        desk.ui.go(page, f"topics/{topic}?position=tail")
    return page


def create_again(desk, *values: bytes) -> None:
    desk.admin.delete_topics([desk.name])
    block_until(lambda: desk.name not in desk.admin.list_topics())
    desk.topic(*values)


@pytest.mark.long
def test_aborted_records_are_marked_and_do_not_arrive_as_new_ones(desk):
    page = open_new_records(desk, desk.topic())
    rows = page.locator(".records summary")
    with sync.Producer(**desk.broker.client_options, transactional_id=desk.name) as producer:
        ends = producer.commit_transaction, producer.abort_transaction, producer.commit_transaction
        for number, end in enumerate((*ends, lambda: None), 1):
            producer.begin_transaction()
            producer.send_and_wait(desk.name, b"paid %d" % number)
            end()
        expect(rows.locator(".value")).to_have_text(["paid 3", "paid 1"])
        page.get_by_label("Show").select_option("Newest")
        endings = "paid 4held back$", "paid 3$", "paid 2aborted$", "paid 1$"
        expect(rows).to_have_text([*map(re.compile, endings)])
        producer.commit_transaction()
    expect(page.get_by_text("The topic has changed")).to_be_visible()
    desk.press("Refresh")
    expect(rows.locator(".badge")).to_have_text(["aborted"])


def test_the_newest_records_say_that_they_are_old_and_follow_a_new_topic(desk):
    page = desk.open(f"topics/{desk.topic(b'first')}")
    values, note = page.locator(".records .value"), page.get_by_text("The topic has changed")
    expect(values).to_have_text(["first"])
    expect(note).to_have_count(0)
    desk.write(desk.name, b"second")
    expect(note).to_be_visible()
    desk.press("Refresh")
    expect(values).to_have_text(["second", "first"])
    expect(note).to_have_count(0)
    create_again(desk, b"other")
    expect(values.or_(note).filter(has_text=re.compile("other|changed"))).to_be_visible()
    expect(values.filter(has_text="first")).to_have_count(0)


def test_a_page_before_the_end_of_the_topic_does_not_grow_old(desk):
    topic = desk.topic(b"first", *[b"x"] * 60)
    page = desk.open(f"topics/{topic}?position=beginning")
    first = page.locator(".records .value").first
    expect(first).to_have_text("first")
    desk.write(topic, b"last")
    desk.admin.delete_records({TopicPartition(topic, 0): 1})
    expect(first).to_have_text("x")  # So the page knows the new end too.
    expect(page.get_by_text("The topic has changed")).to_have_count(0)


def test_new_records_leave_with_a_deletion(desk):
    page = open_new_records(desk, desk.topic())
    values = page.locator(".records .value")
    desk.write(desk.name, b"first")
    expect(values).to_have_text(["first"])
    desk.press("Empty topic")
    desk.confirm("Delete")
    expect(values).to_have_count(0)
    desk.write(desk.name, b"second")
    expect(values).to_have_text(["second"])
    create_again(desk, b"other")
    expect(values).to_have_text(["other"])


def test_a_new_dead_letter_shows_that_it_was_resent(desk):
    send = desk.queue("dead 1")
    page = open_new_records(desk, desk.tasks.names.dead_letter_topic)
    send.enqueue("dead 2")
    desk.queues.run(desk.tasks)
    page.locator(".records summary").click()
    desk.press(f"Resend to {desk.tasks.names.topic}", "Resend")
    expect(page.locator(".records summary")).to_have_text([re.compile("dead 2.*resent$")])
    expect(page.get_by_role("button", name="Resend to")).to_have_count(0)


def test_a_date_without_a_time_shows_the_records_from_that_day_on(desk):
    desk.topic()
    for day, hour in (1, 14), (1, 16), (2, 4):  # In Seoul, the second is at 1:00 on the next day.
        time_ms = int(datetime(2020, 1, day, hour, tzinfo=UTC).timestamp() * 1000)
        desk.write(desk.name, b"%d at %d" % (day, hour), timestamp_ms=time_ms)
    page = desk.open(f"topics/{desk.name}?position=time", timezone_id="Asia/Seoul")
    values = page.locator(".records .value")
    page.get_by_label("Date").press_sequentially("01022020")
    expect(values).to_have_text(["1 at 16", "2 at 4"])
    page.locator("[name=clock]").fill("12:00:00")
    expect(values).to_have_text(["2 at 4"])
    page.reload()
    expect(page.get_by_label("Date")).to_have_value("2020-01-02")
    expect(values).to_have_text(["2 at 4"])


@pytest.mark.parametrize("is_repeated", [False, True])
def test_a_write_without_an_answer_may_have_been_made(desk, is_repeated):
    def lose_answer(route) -> None:
        route.fetch()
        if is_repeated:  # Chromium does this if it has used the connection before.
            route.continue_()
        else:
            route.abort("connectionreset")

    page = desk.open(f"topics/{desk.topic()}")
    page.route("**/messages", lose_answer)
    desk.press("Write a record")
    desk.fill(value="once")
    desk.press("Write")
    expect(desk.dialog.get_by_role("alert")).to_contain_text("may or may not have been made")
    expect(page.locator(".records .value")).to_have_text(["once"])
    assert desk.values(desk.name) == [b"once"]


def test_partitions_without_a_commit_are_shown_beside_the_lag(desk):
    desk.topic(*[b"x"] * 12, partitions=3)
    desk.commit({(desk.name, 1): 0})
    page = desk.open(f"groups/{desk.name}")
    expect(page.locator(".facts")).to_contain_text("Lag0 records12 records without a commit")
    expect(page.get_by_role("cell", name="no commit")).to_have_count(2)
    for view in "groups", f"topics/{desk.name}/groups":
        desk.ui.go(page, view)
        row = page.locator(".names tr", has=page.get_by_role("link", name=desk.name, exact=True))
        search = page.get_by_role("searchbox")  # Only a list with many groups has one.
        expect(row.or_(search).first).to_be_visible()
        if search.is_visible():
            search.fill(desk.name)
        expect(row).to_contain_text("12 records without a commit")


def test_a_percent_sign_in_the_address_may_stand_for_itself(desk):
    topic, page = desk.topic(), desk.open("groups")
    for name in "50%off", "50%fee 할인":
        desk.admin.alter_group_offsets(name, {(topic, 0): 0})
        desk.ui.go(page, f"groups/{name}")
        page.reload()
        expect(page.get_by_role("heading", level=1)).to_have_text(name)
        expect(page.get_by_role("cell", name=f"{topic}-0")).to_be_visible()


def test_a_node_that_does_not_exist_is_no_failure_of_the_cluster(desk):
    page = desk.open("nodes/9")
    expect(page.locator(".notice")).to_contain_text("the cluster has no node 9")


def test_korean_refusals_of_a_topic_give_the_real_reason(desk):
    desk.topic(suffix=".x")
    desk.open("topics", locale="ko")
    desk.press("토픽 만들기")
    for name, partitions, reason in (
        (desk.name, "1,000,000", r"파티션을 \d+개까지만"),
        (f"{desk.name}_x", "1", f"기존 {desk.name}.x 토픽과 이름이 충돌"),
    ):
        desk.fill(name=name, partitions=partitions)
        desk.press("만들기")
        expect(desk.dialog.get_by_role("alert")).to_contain_text(re.compile(reason))


def test_jobs_are_found_by_a_pasted_uuid_and_by_its_start(desk):
    send = desk.queue()
    jobs = [send.enqueue(ORDER), send.enqueue("other")]
    desk.open(f"queues/{desk.name}")
    for text, index in (
        (f" {ORDER} ", 0),
        (f"{jobs[1].id} ", 1),
        (ORDER[:6], 0),
        (jobs[1].id[:6], 1),
    ):
        expect(desk.open_job(text)).to_contain_text(jobs[index].id)


@dataclasses.dataclass
class Invoice:
    number: str = ORDER
    customer: str = "Example Trading Company"
    address: str = "12 Harbour Street, Springfield"
    note: str = "to be paid within thirty days of delivery"


def test_long_arguments_use_the_width_that_a_short_error_leaves(desk):
    desk.queue()

    @desk.tasks.task(name="bill")
    def bill(invoice: Invoice) -> None: ...

    bill.enqueue(Invoice())
    page = desk.open(f"queues/{desk.name}", viewport={"width": 1280, "height": 720})
    cell = page.locator(".jobs td.arguments")
    expect(cell).to_contain_text("Springfield")
    assert cell.bounding_box()["width"] > page.locator(".jobs table").bounding_box()["width"] / 2


def test_a_reset_of_all_topics_includes_the_partitions_without_a_commit(desk):
    desk.topic(b"x", partitions=3)
    desk.commit({(desk.name, 1): 0})
    desk.open(f"groups/{desk.name}")
    desk.press("Reset offsets", "Continue", "Reset offsets")
    expect(desk.messages).to_contain_text("Reset the offsets of 3 partitions.")
    assert desk.committed() == {(desk.name, index): 0 for index in range(3)}


def test_a_group_that_has_committed_since_the_question_stays(desk):
    first, other = desk.topic(partitions=2), desk.topic(suffix="-b")
    desk.commit({(first, 0): 0})
    page = desk.open(f"groups/{desk.name}")
    desk.press("Delete")
    desk.commit({(other, 0): 0})
    desk.confirm("Delete")
    expect(desk.dialog.get_by_role("alert")).to_contain_text("so it was not deleted")
    assert len(desk.committed()) == 2
    desk.press("Cancel")
    expect(page.get_by_role("cell", name=f"{other}-0")).to_be_visible()
    desk.press("Delete", "Delete")
    expect(desk.messages).to_contain_text(f"Deleted the group {desk.name}.")


def test_a_resend_log_is_deleted_only_after_its_dead_letters(desk):
    letters, log = desk.topic(suffix=".dead"), desk.topic(b"x", suffix=".dead.resend-log")
    desk.open(f"topics/{log}")
    desk.press("Delete")
    expect(desk.messages.get_by_role("alert")).to_contain_text("could be resent twice")
    expect(desk.dialog).to_have_count(0)
    desk.admin.delete_topics([letters])
    block_until(lambda: letters not in desk.admin.list_topics())
    desk.press("Delete")
    desk.confirm("Delete")
    expect(desk.messages).to_contain_text(f"Deleted the topic {log}.")


@pytest.mark.parametrize(
    ("locale", "button", "reason"),
    [("en", "Empty topic", "is only compacted"), ("ko", "토픽 비우기", "컴팩션만 합니다")],
)
def test_a_compacted_topic_is_refused_before_the_question(desk, locale, button, reason):
    desk.admin.create_topics([NewTopic(desk.name, 1, configs={"cleanup.policy": "compact"})])
    desk.write(desk.name, b"x", key=b"k")
    desk.open(f"topics/{desk.name}", locale=locale)
    desk.press(button)
    expect(desk.messages.get_by_role("alert")).to_contain_text(reason)
    expect(desk.dialog).to_have_count(0)


def test_an_internal_topic_is_not_created(desk):
    desk.open("topics")
    desk.press("Create topic")
    desk.fill(name="__consumer_offsets")
    desk.press("Create")
    expect(desk.dialog.get_by_role("alert")).to_contain_text("which the cluster creates")


def test_two_pages_that_resend_the_same_letters_give_only_true_reasons(desk):
    desk.queue(*(f"dead {number}" for number in range(4)))
    pages = []
    for _ in range(2):
        pages.append(desk.open(f"topics/{desk.tasks.names.dead_letter_topic}"))
        desk.press("Resend dead letters", "Continue")
        expect(desk.dialog).to_contain_text("Resend 4 dead letters?")
    held = []
    for page in pages:
        page.route("**/resend", lambda route: held.append(route))
        with page.expect_request("**/resend"):
            page.get_by_role("dialog").get_by_role("button", name="Resend").click()
        expect(page.locator("dialog [aria-busy]")).to_be_visible()
    block_until(lambda: pages[0].title() and len(held) == 2)
    for route in held:
        route.continue_()
    said = ""
    for page in pages:
        expect(page.locator(".messages")).not_to_be_empty()
        said += page.locator(".messages").inner_text()
    assert "that had already been resent" in said
    assert "without a copy" not in said
    assert len(desk.waiting()) == 4


def test_a_job_that_is_cancelled_among_many_delayed_ones_no_longer_counts(desk):
    later = desk.queue().using(run_after=timedelta(hours=3))
    desk.tasks.enqueue_many([later.job(f"job {number}") for number in range(400)])
    page = desk.open(f"queues/{desk.name}")
    expect(page.locator(".facts").first).to_contain_text("Delayed400")
    desk.open_job("job 300")
    desk.press("Cancel job", "Cancel job")
    expect(page.locator(".facts").first).to_contain_text("Delayed399")


def test_a_job_that_is_cancelled_among_many_dead_ones_leaves_the_count_and_the_list(desk):
    desk.queue("dead")
    [letter] = desk.broker.records(desk.tasks.names.dead_letter_topic)
    with sync.Producer(**desk.broker.client_options) as producer:
        for number in range(1, 2207):
            job = Job.create("send", [f"copy {number}"])
            place = {"dead-letter.offset": b"%d" % number}
            producer.send(
                letter.topic, job.envelope, None, [*(dict(letter.headers) | place).items()]
            )
    page = desk.open(f"queues/{desk.name}")
    figures, row = page.locator(".facts").first, page.locator(".dead code").get_by_text('"dead"')
    expect(figures).to_contain_text("2,207")
    expect(row).to_be_visible()
    desk.press("Cancel job", "Cancel job")
    expect(figures).to_contain_text("2,206")
    expect(row).to_have_count(0)


def test_a_purge_of_delayed_jobs_names_the_retries_among_them(desk):
    later = desk.queue("retrying 1", "retrying 2").using(run_after=timedelta(days=3))
    desk.tasks.enqueue_many([later.job("planned") for _ in range(3)])
    desk.open(f"queues/{desk.name}")
    desk.press("Purge delayed jobs")
    expect(desk.dialog).to_contain_text("Delete 5 delayed jobs?")
    expect(desk.dialog).to_contain_text("2 of them have failed, and wait for a retry.")


def test_a_purge_does_not_count_the_jobs_that_ran_during_its_question(desk):
    send = desk.queue()
    desk.tasks.enqueue_many([send.job("ran") for _ in range(8)])
    desk.open(f"queues/{desk.name}")
    desk.press("Purge waiting jobs")
    expect(desk.dialog).to_contain_text("Delete 8 waiting jobs?")
    desk.queues.run(desk.tasks)
    desk.press("Delete")
    expect(desk.messages.locator(".message.ok")).to_contain_text("Purged 0 waiting jobs.")
    expect(desk.messages).to_contain_text("Workers took 8 jobs in the meantime.")
    expect(desk.messages).to_contain_text("pause the queue first")


def test_beside_a_worker_the_result_of_a_purge_is_an_upper_bound(desk):
    desk.topic(b"a", b"b", b"c")
    desk.commit({(desk.name, 0): 0})
    options = desk.broker.client_options | {"group_id": desk.name, "enable_auto_commit": False}
    with sync.Consumer(desk.name, **options) as consumer:
        consumer.getone()
        desk.open(f"queues/{desk.name}")
        desk.press("Purge waiting jobs", "Delete")
        expect(desk.messages).to_contain_text("Purged at most 3 waiting jobs.")
        expect(desk.messages).to_contain_text("those still run")
