"""Gives each page of the built site its language, a switch to the other one, and its search index.

The site generator knows only one language for a whole site.

A translation has the sections of its original in the same order, and may leave out the last ones.
"""

import json
import os
import re
import shutil
from collections.abc import Collection
from pathlib import Path, PurePosixPath
from typing import Final

END_OF_HEADER: Final = re.compile(r"(?=</nav>\s*</header>)")
SECTION: Final = re.compile(r'<h[2-6] id="([^"]+)"')
SEARCH_FOLDER: Final = re.compile(r'("base":\s*"[^"]*)')
"""The setting of a page that names the folder from which the theme loads the search index."""

SWITCH: Final = '<a class="language-switch" lang="{0}" hreflang="{0}" href="{1}">{2}</a>'
NO_TRANSLATION: Final = (
    '<button class="language-switch" lang="ko" popovertarget="no-translation">한국어</button>'
    '<div id="no-translation" class="md-typeset" lang="ko" popover>'
    '이 페이지는 한국어 번역이 없습니다. <a href="{}">한국어 문서 목록 보기</a></div>'
)
KOREAN_LABELS: Final = {
    "On this page": "목차",
    "Switch to light mode": "밝은 화면으로 바꾸기",
    "Switch to dark mode": "어두운 화면으로 바꾸기",
    "Follow the system": "시스템 설정 따르기",
}
KOREAN_TITLES: Final = {"client.html#read-a-topic-to-its-end": "토픽 끝까지 읽기 (영어)"}
"""For the search: sections without a translation that Korean readers look for."""


def language_of(place: str) -> str:
    """Return "en" or "ko" for a path on the site."""
    return "ko" if ".ko." in place or "/ko/" in place else "en"


def counterparts(pages: Collection[str]) -> dict[str, str]:
    """Return the page in the other language, for each page that has one."""
    korean = (each for each in pages if language_of(each) == "ko")
    originals = {each: each.replace(".ko.", ".").replace("/ko/", "/") for each in korean}
    return originals | {original: each for each, original in originals.items()}


def mark_languages(site: Path, places: Collection[str]) -> None:
    """Change the pages that were built from the Markdown files among `places`."""
    names = [each.removesuffix(".md") + ".html" for each in places if each.endswith(".md")]
    pages = {name: (site / name).read_text(encoding="utf-8") for name in names}
    others = counterparts(pages)
    for page, html in pages.items():
        url = os.path.relpath(others.get(page, "index.ko.html"), PurePosixPath(page).parent)
        if page not in others:
            switch = NO_TRANSLATION.format(url)
        elif language_of(page) == "en":
            switch = SWITCH.format("ko", url, "한국어")
        else:
            switch = SWITCH.format("en", url, "English")
            html = _as_korean(html)
        if page in others:
            html = _with_counterparts(html, pages[others[page]])
        (site / page).write_text(END_OF_HEADER.sub(switch, html, count=1), encoding="utf-8")


def _as_korean(html: str) -> str:
    html = html.replace('<html lang="en"', '<html lang="ko"')
    for english, korean in KOREAN_LABELS.items():
        html = html.replace(english, korean)
    return SEARCH_FOLDER.sub(r"\1/ko", html, count=1)


def _with_counterparts(html: str, other: str) -> str:
    """Give each heading the id of its counterpart in the other page, for site.js."""
    ids = iter(SECTION.findall(other))
    return SECTION.sub(lambda heading: f'{heading[0]} data-counterpart="{next(ids, "")}"', html)


def split_search(site: Path) -> None:
    """Leave only English pages in the search index, and write one with all pages to ko/.

    The theme cannot rank by language, and Korean pages have many English terms.
    """
    index = json.loads((site / "search.json").read_bytes())
    english = [each for each in index["items"] if language_of(each["location"]) == "en"]
    titled = [
        e | {"title": KOREAN_TITLES[at]} for e in english if (at := e["location"]) in KOREAN_TITLES
    ]
    both = [each | {"location": f"../{each['location']}"} for each in index["items"] + titled]
    (site / "ko").mkdir()
    shutil.copy(site / "sitemap.xml", site / "ko")  # The theme loads it from the same folder.
    for folder, items in ((site, english), (site / "ko", both)):
        text = json.dumps(index | {"items": items}, ensure_ascii=False, separators=(",", ":"))
        (folder / "search.json").write_text(text, encoding="utf-8")
