"""The links of a copied course, as JupyterLab follows them."""

import json
from functools import cache
from itertools import pairwise
from pathlib import Path
from urllib.parse import unquote

import pytest
from markdown_it import MarkdownIt

from minikafka.tutorials.support.course_copy import LANGUAGES, copy_course

pytestmark = pytest.mark.slow


@cache
def links_and_anchors(file: Path) -> tuple[list[str], set[str]]:
    """Return the targets of a document's local links and pictures, and its anchors."""
    text, cells = file.read_text(encoding="utf-8"), []
    if file.suffix == ".ipynb":
        cells = [each for each in json.loads(text)["cells"] if each["cell_type"] == "markdown"]
        text = "\n\n".join("".join(each["source"]) for each in cells)
    tokens = MarkdownIt().enable("table").parse(text)
    inline = [each for token in tokens for each in token.children or ()]
    targets = filter(None, (each.attrGet("href") or each.attrGet("src") for each in inline))
    titles = [title for start, title in pairwise(tokens) if start.type == "heading_open"]
    return (
        [unquote(each) for each in targets if "://" not in each],
        {f"cell-id={each['id']}" for each in cells}
        or {"".join(each.content for each in title.children).replace(" ", "-") for title in titles},
    )


@pytest.mark.parametrize("language", LANGUAGES)
def test_the_chapters_keep_all_links_and_each_link_has_its_target(language: str, tmp_path: Path):
    copy_course(tmp_path, language)
    for original in LANGUAGES[language].glob("*.ipynb"):
        before, after = (
            links_and_anchors(each)[0] for each in (original, tmp_path / original.name)
        )
        copied = [each for each in before if "../tests/" not in each]  # No package has the tests.
        assert len(after) == len(copied), original.name

    for file in [*tmp_path.glob("*.ipynb"), *tmp_path.rglob("*.md")]:
        for link in links_and_anchors(file)[0]:
            path, _, anchor = link.partition("#")
            target = (file.parent / path).resolve() if path else file
            assert target.is_relative_to(tmp_path), (file, link)
            assert target.exists(), (file, link)
            assert not anchor or anchor in links_and_anchors(target)[1], (file, link)


def test_a_link_to_a_section_leads_to_the_cell_with_its_heading(tmp_path: Path):
    copy_course(tmp_path, "ko")
    chapter = tmp_path / "16_everyday_problems.ipynb"
    cells = json.loads(chapter.read_text(encoding="utf-8"))["cells"]
    (cell,) = (each for each in cells if "## 카프카가 빠른 이유" in each["source"])
    assert f"왜 빠른가요?]({chapter.name}#cell-id={cell['id']})" in cells[0]["source"]
