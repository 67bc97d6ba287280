"""Gives each page of the built site its language, and a switch to the other one in its header.

The site generator knows only one language for a whole site.
"""

import os
import re
from collections.abc import Collection
from pathlib import Path, PurePosixPath
from typing import Final

END_OF_HEADER: Final = re.compile(r"(?=</nav>\s*</header>)")


def language_of(place: str) -> str:
    """Return "en" or "ko" for a path on the site."""
    return "ko" if ".ko." in place or "/ko/" in place else "en"


def counterpart(page: str, pages: Collection[str]) -> str:
    """Return the page in the other language, or that language's front page if there is none."""
    if language_of(page) == "ko":
        return page.replace(".ko.", ".").replace("/ko/", "/")
    korean = (each for each in pages if language_of(each) == "ko")
    return next((each for each in korean if counterpart(each, pages) == page), "index.ko.html")


def mark_languages(site: Path, places: Collection[str]) -> None:
    """Change the pages that were built from the Markdown files among `places`."""
    pages = [each.removesuffix(".md") + ".html" for each in places if each.endswith(".md")]
    for page in pages:
        language = language_of(page)
        other, name = ("en", "English") if language == "ko" else ("ko", "한국어")
        url = os.path.relpath(counterpart(page, pages), PurePosixPath(page).parent)
        link = (
            f'<a class="language-switch" lang="{other}" hreflang="{other}" href="{url}">{name}</a>'
        )
        html = (site / page).read_text(encoding="utf-8")
        if language == "ko":
            html = html.replace('<html lang="en"', '<html lang="ko"').replace(
                "On this page", "목차"
            )
        (site / page).write_text(END_OF_HEADER.sub(link, html, count=1), encoding="utf-8")
