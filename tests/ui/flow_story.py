"""Goes through the story of the page Flow in a browser, for the web UI and for the site."""

from typing import Any

from playwright.sync_api import Page, expect

from minikafka.ui.flow.sender import BURST_RECORDS

from ..support.waiting import block_until

FIGURES = """() => {
    const all = (selector) => [...document.querySelectorAll(`.flow ${selector} data`)]
        .map((each) => Number(each.textContent.replaceAll(",", "")));
    const [sent, done, twice, lost] = all("dl");
    return {
        sent, done, twice, lost, total: all(".total")[0], second: all(".log .second"),
        waiting: all(".log .waiting"), open: all(".log .open"), committed: all(".log .committed"),
    };
}"""
GET = "async ([script, path]) => (await import(script)).get(path)"


def figures(page: Page) -> dict[str, Any]:
    """Return the numbers on the screen; those of the partitions are lists."""
    return page.evaluate(FIGURES)


def says(page: Page, name: str) -> None:
    expect(page.locator(".say")).to_have_attribute("data-say", name)


def press_next(page: Page, action: str) -> None:
    """Press the highlighted button with the keyboard."""
    page.locator(f"button.next.{action}").press("Enter")


def follow_story(page: Page, api_script: str, at_moment=lambda: None) -> None:
    """Follow the highlighted buttons of a started flow, and check its figures at the brokers."""

    def get(path: str) -> Any:
        return page.evaluate(GET, [api_script, path])

    def reported() -> tuple[list[int], list[int]]:
        topic, group = get(f"/api/topics/{run['topic']}"), get(f"/api/groups/{run['group_id']}")
        ends = [each["end_offset"] for each in topic["partitions"]]
        return ends, [each["offset"] for each in group["partitions"]]

    def agrees() -> bool:
        (ends, committed), shown = reported(), figures(page)
        columns = zip(shown["waiting"], shown["open"], shown["committed"], strict=True)
        totals = (list(map(sum, columns)), shown["committed"], shown["sent"], shown["total"])
        return totals == (ends, committed, sum(ends), sum(shown["waiting"]))

    def moment(name: str) -> None:
        says(page, name)
        at_moment()

    moment("keepsUp")
    run = get("/api/flow")["run"]
    for rate in (10, 0):  # Without new records, the page and the brokers can be compared.
        page.get_by_label("Send fewer records").click()
        expect(page.locator(".producer")).to_contain_text(f"\u2212{rate} records")
    press_next(page, "burst")
    moment("burst")
    assert figures(page)["total"] > BURST_RECORDS / 2
    for members in (2, 3):
        press_next(page, "add")
        expect(page.locator(".worker.working")).to_have_count(members)
    moment("shared")
    press_next(page, "add")
    moment("idle")
    members = get(f"/api/groups/{run['group_id']}")["members"]
    assert [each["client_id"] for each in members if not each["assignment"]] == ["member-004"]
    expect(page.locator(".worker.idle h3")).to_have_text("Member 4")

    block_until(lambda: 0 < figures(page)["open"][2] < 50)  # The next commit is two seconds away.
    press_next(page, "crash")
    says(page, "crashed")
    block_until(agrees, lambda: (reported(), figures(page)))
    uncommitted = figures(page)["open"][2]
    at_moment()
    expect(page.locator(".say")).to_contain_text(f"but {uncommitted} record")
    expect(page.locator(".flow [role=status]")).to_contain_text(f"but {uncommitted} record")
    moment("repeated")

    press_next(page, "second")
    moment("second")
    for work_ms in (10, 5):
        page.get_by_label("Less time for each record").click()
        expect(page.locator(".strip").last).to_contain_text(f"\u2212{work_ms} ms")
    block_until(lambda: figures(page)["committed"] == figures(page)["second"] == reported()[0])
    assert agrees()
    shown = figures(page)
    assert (shown["done"], shown["twice"], shown["lost"]) == (shown["sent"], uncommitted, 0)
