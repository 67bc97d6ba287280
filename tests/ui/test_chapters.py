"""The chapters of the tutorials as pages."""

import re
from xml.etree import ElementTree

from minikafka.ui.chapters import chapter_page, chapter_picture


def test_a_chapter_is_a_page_with_its_text_code_and_output():
    page = chapter_page(8, "en")
    assert page is not None
    assert "<h1>8. Replication: in-sync replicas and the high watermark</h1>" in page
    assert "<pre>show_sequence(" in page
    assert '<a href="../tutorials/9?language=en">9. Electing a controller' in page
    pictures = re.findall(r'src="../tutorials/8/pictures/(\d+)', page)
    assert len(pictures) > 1
    for index in pictures[1:]:
        assert (chapter_picture(8, int(index)) or b"").startswith(b"\x89PNG")
    assert chapter_picture(8, len(pictures)) is None


def test_every_chapter_has_both_languages():
    for number in range(17):
        english, korean = chapter_page(number, "en"), chapter_page(number, "ko")
        assert english is not None
        assert korean is not None
        assert 'href="?language=ko">한국어' in english
        assert '<html lang="ko">' in korean
        assert ".ipynb" not in english + korean
    assert chapter_page(17, "en") is None


async def test_the_server_shows_chapters(page):
    async with page.session.get("/tutorials/7?language=ko") as response:
        assert "컨슈머 그룹과 리밸런싱</title>" in await response.text()
    async with page.session.get("/tutorials/7/pictures/0?language=ko") as response:
        assert response.content_type == "image/svg+xml"
        picture = ElementTree.fromstring(await response.text())
        assert "컨슈머 그룹" in picture.itertext()
        assert not any("style" in each.attrib for each in picture.iter())
    async with page.session.get("/tutorials/7/pictures/1") as response:
        assert response.content_type == "image/png"
    assert (await page.request("GET", "/tutorials/99"))[0] == 404
