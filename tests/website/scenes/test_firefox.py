"""Each scene and editor of the site works in Firefox, without an error in the console."""

import json
from collections.abc import Iterator

import pytest

from minikafka.tutorials.checker.files import solved

from ...ui.firefox import ENTER, Firefox, needs_firefox, start_firefox
from .visit import serve

pytestmark = [pytest.mark.heavy, pytest.mark.long, needs_firefox]


@pytest.fixture(scope="module")
def url(built_site) -> Iterator[str]:
    with serve(built_site, []) as url:
        yield url


@pytest.fixture(scope="module")
def firefox(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Firefox]:
    with start_firefox(tmp_path_factory.mktemp("firefox")) as firefox:
        yield firefox


@pytest.mark.parametrize("name", ["replication", "failover", "lost-records"])
def test_a_partition_continues_after_its_tab_was_hidden(firefox, url, name):
    with firefox.open(f"{url}browser.html") as page:
        scene = page.frame(f"iframe[src*={name}]")
        scene.press("button", "Start the cluster")
        scene.press(".controls select", keys="F")  # Fast
        scene.press(".controls button", "Write a record")
        with page.hidden():
            pass
        scene.find(".ledger", "1 acknowledged")


def test_a_new_controller_is_elected(firefox, url):
    with firefox.open(f"{url}browser.ko.html", width=390) as page:
        scene = page.frame("iframe[src*=controller]")
        scene.press("button", "클러스터 시작")
        scene.press(".card:has(.role) button", "강제 종료")
        scene.find(".sentence", "2개가 실행 중이므로 과반수입니다")


def test_workers_get_a_burst(firefox, url):
    with firefox.open(f"{url}browser.html") as page:
        scene = page.frame("iframe[src*=workers]")
        scene.press("button", "Start the cluster")
        scene.find("[data-say=keepsUp]")
        scene.press("button.burst")
        scene.find("[data-say=burst]")


@pytest.mark.parametrize(("chapter", "name"), [(9, "09_controller"), (10, "10_failover")])
def test_an_editor_refuses_the_naive_code_and_accepts_the_solution(firefox, url, chapter, name):
    with firefox.open(f"{url}tutorials/{name}.html") as page:
        editor = page.frame("iframe")
        editor.press("button", "Check")
        editor.find(".tale")
        editor.evaluate(f"{editor.find('textarea')}.value = {json.dumps(solved(chapter))}")
        editor.press("textarea", keys=f"if True:{ENTER}pass")
        typed = json.dumps(f"{solved(chapter)}if True:\n    pass")
        page.until(f"Array.from(frames).every((each) => each.code.value === {typed})")
        editor.press("button", "Check")
        editor.find(".complete")
