"""Measures the scene of the front page in Chromium, on Linux, after `make docs`.

    python -m tests.website.scenes.measure      the download, and the time until the picture
    python -m tests.website.scenes.measure 10   also the memory for 10 minutes, at 5 records/s

The memory is that of the page's process, which includes its web worker.
"""

import re
import sys
import time
from pathlib import Path

from playwright.sync_api import Browser, FrameLocator, Page, expect

from ...support.waiting import DEADLINE_MS
from .visit import visit

SITE = Path(__file__).parents[3] / "build/site"
STARTS = 3
WRITE = "(button) => setInterval(() => button.click(), 200)"


def main(minutes: int) -> None:
    """Print the figures."""
    expect.set_options(timeout=DEADLINE_MS)
    with visit(SITE) as site:
        for _ in range(1 if minutes else STARTS):
            page = site.open("index.html")
            scene = page.frame_locator("iframe")
            button = scene.get_by_role("button", name="Start the cluster")
            expect(button).to_be_visible()
            before_bytes, clicked_s = site.served_bytes, time.monotonic()
            button.click()
            scene.get_by_role("button", name="Write a record", exact=True).wait_for()
            print(
                f"runs {time.monotonic() - clicked_s:.1f} s after the click; "
                f"{before_bytes / 1e6:.1f} MB before it, {site.served_bytes / 1e6:.1f} MB in all"
            )
        if minutes:
            watch_memory(page, scene, site.browser, minutes)


def watch_memory(page: Page, scene: FrameLocator, browser: Browser, minutes: int) -> None:
    """Write records, and print the memory after each minute."""
    scene.get_by_label("Speed").select_option("Fast")
    scene.get_by_role("button", name="Write a record", exact=True).evaluate(WRITE)
    for minute in range(1, minutes + 1):
        page.wait_for_timeout(60_000)
        written = scene.locator(".ledger p").first.inner_text()
        print(f"minute {minute}: {resident_bytes(browser) / 1e6:.0f} MB. {written}", flush=True)


def resident_bytes(browser: Browser) -> int:
    """Return the resident memory of the largest process that shows pages."""
    found = browser.new_browser_cdp_session().send("SystemInfo.getProcessInfo")["processInfo"]
    statuses = (Path(f"/proc/{each['id']}/status") for each in found if each["type"] == "renderer")
    return max(int(re.search(r"VmRSS:\s+(\d+)", each.read_text())[1]) for each in statuses) * 1024


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 0)
