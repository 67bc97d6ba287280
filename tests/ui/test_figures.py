"""What the pages of queues, topics and groups say is true, also after a change."""

import re
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from minikafka.tasks.admin.counting import MAX_JOBS
from minikafka.tasks.formats.ticks import SWITCHED_OFF, ScheduleState, encode_states

from ..support.queue_admin import now_ms
from ..support.waiting import block_until
from .browser import PROGRAM
from .desk import desk as desk
from .desk import shared as shared

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(PROGRAM is None, reason="Chromium is not installed"),
]


@pytest.mark.long
def test_a_long_queue_says_at_most_in_its_counts_and_its_purge(desk):
    desk.queue().enqueue("first")
    desk.write(desk.tasks.names.topic, *[b"x"] * (MAX_JOBS + 1))
    page = desk.open("queues", viewport={"width": 390, "height": 800})
    count = f"at most {MAX_JOBS + 2:,}"
    expect(page.get_by_role("row").filter(has_text=desk.name)).to_contain_text(count)
    assert page.get_by_role("cell", name=count).evaluate("e => e.scrollWidth <= e.clientWidth")
    page.get_by_role("link", name=desk.name, exact=True).click()
    expect(page.locator(".facts dd").first).to_have_text(count)
    desk.press("Purge waiting jobs")
    expect(desk.dialog).to_contain_text(f"Delete {count} waiting jobs?")
    desk.press("Delete")
    expect(desk.messages).to_contain_text(f"Purged {count} waiting jobs.")


def test_a_schedule_is_said_to_enqueue_and_one_that_is_off_has_no_next_time(desk):
    desk.queue().enqueue("first")
    then = now_ms() - 5000
    off = ScheduleState("nightly", "send", f"every 1 s{SWITCHED_OFF}", then, then, then + 1000)
    desk.write(desk.tasks.names.schedule_topic, encode_states([off]))
    row = desk.open(f"queues/{desk.name}").get_by_role("row").filter(has_text="nightly")
    expect(row.locator("[data-label='Next due']")).to_have_text("switched off")
    expect(row.locator("[data-label='Last enqueued']")).to_have_text(re.compile(r"\d:\d"))


def test_the_topics_of_a_queue_are_not_deleted(desk):
    desk.queue("dead")
    for topic in desk.tasks.names.topic, desk.tasks.names.dead_letter_topic:
        desk.open(f"topics/{topic}")
        desk.press("Delete")
        expect(desk.messages).to_contain_text(f"minikafka queue delete {desk.name}")
        assert topic in desk.admin.list_topics()


def test_a_purge_empties_the_results_of_a_search_beside_an_open_job(desk):
    later = desk.queue().using(run_after=timedelta(days=1))
    desk.tasks.enqueue_many(later.job(f"later-{n}") for n in range(7))
    page = desk.open(f"queues/{desk.name}")
    page.get_by_role("search").get_by_label("State").select_option("delayed")
    desk.press("Search")
    rows = page.locator(".jobs.search tbody tr")
    expect(rows).to_have_count(7)
    rows.first.get_by_role("button").click()
    desk.press("Purge delayed jobs", "Delete")
    expect(page.get_by_role("article")).to_contain_text("Finished or deleted")
    expect(rows).to_have_count(0)


def test_the_dead_jobs_change_although_their_number_does_not(desk):
    send = desk.queue()
    first = send.enqueue("dead-first")
    desk.queues.run(desk.tasks)
    page = desk.open(f"queues/{desk.name}")
    jobs = page.locator(".jobs.dead .arguments code")
    expect(jobs).to_have_text(['"dead-first"'])
    page.route("**/api/queues/*", lambda route: route.abort())  # It must not see the steps.
    desk.tasks.cancel(first.id)
    send.enqueue("dead-second")
    desk.queues.run(desk.tasks)
    page.unroute_all()
    expect(jobs).to_have_text(['"dead-second"'])


def test_a_task_and_an_error_are_found_as_a_phone_types_them(desk):
    desk.queue("dead")
    page = desk.open(f"queues/{desk.name}")
    page.get_by_role("search").get_by_label("Task").fill("Send ")
    page.keyboard.press("Enter")
    expect(page.get_by_role("article")).to_contain_text('"dead"')
    desk.ui.go(page, f"topics/{desk.tasks.names.dead_letter_topic}")
    page.get_by_role("button", name=re.compile("^Resend")).click()
    desk.fill(error="No ")
    desk.press("Continue")
    expect(desk.dialog).to_contain_text("1 dead letter")


def test_the_filter_of_a_table_stays_while_it_has_a_text(desk):
    later = desk.queue().using(run_after=timedelta(days=1))
    jobs = [later.enqueue(f"later-{n}") for n in range(9)]
    page = desk.open(f"queues/{desk.name}")
    section = page.locator("section", has=page.get_by_role("heading", name="Delayed jobs"))
    section.get_by_role("searchbox").fill("later-3")
    expect(section.locator("tbody tr")).to_have_count(1)
    desk.tasks.cancel(jobs[3].id)
    expect(section.locator("tbody tr")).to_have_count(0)
    section.get_by_role("searchbox").clear()
    expect(section.locator("tbody tr")).to_have_count(8)


@pytest.mark.parametrize(
    ("locale", "button", "question"),
    [("en", "Delete", "Delete the topic {} with"), ("ko", "삭제", "{} 토픽을 삭제할까요?")],
)
def test_the_deletion_of_a_topic_names_it_and_its_groups(desk, locale, button, question):
    topic = desk.topic(b"a", suffix="-topic")
    desk.commit({(topic, 0): 1})
    desk.open(f"topics/{topic}", locale=locale)
    desk.press(button)
    expect(desk.dialog).to_contain_text(question.format(topic))
    expect(desk.dialog).to_contain_text(f": {desk.name}.")
    desk.press(button)
    block_until(lambda: not desk.committed())


def test_the_lag_of_a_group_names_the_records_that_were_deleted_unread(desk):
    topic = desk.topic(*[b"x"] * 10)
    desk.commit({(topic, 0): 4})
    desk.admin.delete_records({(topic, 0): 10})
    desk.write(topic, *[b"x"] * 3)
    page = desk.open(f"groups/{desk.name}")
    expect(page.locator(".facts dd").nth(1)).to_have_text("3 records6 deleted unread")
    desk.ui.go(page, "groups")
    expect(page.get_by_role("row").filter(has_text=desk.name)).to_contain_text("6 deleted unread")


def test_the_dead_letter_of_a_cancelled_job_is_marked(desk):
    cancelled, _ = map(desk.queue().enqueue, ("dead-cancelled", "dead-kept"))
    desk.queues.run(desk.tasks)
    desk.tasks.cancel(cancelled.id)
    page = desk.open(f"topics/{desk.tasks.names.dead_letter_topic}")
    marked = page.locator(".records li", has=page.locator(".badge"))
    expect(marked.locator(".badge")).to_have_text(["cancelled"])
    marked.locator("summary").click()
    expect(marked).to_contain_text("dead-cancelled")
    expect(marked.get_by_role("button", name=re.compile("^Resend"))).to_have_count(0)
