"""The site: every document has its page, its place in the order, and links that lead to pages."""

import re
from inspect import getsource
from pathlib import Path

import nbformat
import pytest

from minikafka.docs.website import build, notebooks, sources

ORDER = (build.ROOT / "docs/website/mkdocs.yml").read_text()
LISTED = set(re.findall(r": (\S+\.md)$", ORDER, re.MULTILINE))
LISTED_ELSEWHERE = "decisions/"
"""In internals.md."""


def test_the_order_has_all_pages_and_no_others() -> None:
    pages = {place for place in build.places().values() if place.endswith(".md")}
    assert {page for page in pages if not page.startswith(LISTED_ELSEWHERE)} == LISTED


def test_only_the_styles_and_the_script_of_this_folder_are_copied_with_the_manual() -> None:
    own = [name for name in build.places() if name.startswith("docs/website/")]
    assert own == ["docs/website/site.css", "docs/website/site.js"]


def test_links_lead_to_pages_or_to_sources(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(build, "PAGES", tmp_path)
    build.write_pages()
    for page in tmp_path.rglob("*.md"):
        text = "".join(build.FENCE.split(page.read_text())[::2])
        for _, _, target in build.LINK.findall(text):
            path = target.partition("#")[0]
            if source := sources.LINKED.match(f"]({path})"):
                assert (build.ROOT / source[1]).exists(), (page, target)
            else:
                assert "://" in target or not path or (page.parent / path).is_file(), (page, target)


@pytest.mark.parametrize(
    ("link", "moved"),
    [
        ("[the log](log.md#recovery)", "[the log](log.md#recovery)"),
        ("[front](../README.md)", "[front](overview.md)"),
        ("[small](../tutorials/small_broker.py)", "[small](tutorials/small_broker.md)"),
        ("[a test](website/build.py)", "[a test](source/docs/website/build.py.html)"),
        (
            "`docs/website/build.py::main`",
            "[`docs/website/build.py::main`](source/docs/website/build.py.html#main)",
        ),
        ("[`a.py::B.c`](website/build.py)", "[`a.py::B.c`](source/docs/website/build.py.html#B.c)"),
        ("`broker/log/`", "[`broker/log/`](source/broker/log/__init__.py.html)"),
        ("`my_broker.py`, `broker`, `a/b`", "`my_broker.py`, `broker`, `a/b`"),
        ("[there](https://example.org/)", "[there](https://example.org/)"),
        ("```\n[code](website/build.py)\n```", "```\n[code](website/build.py)\n```"),
    ],
)
def test_a_link_is_moved(link: str, moved: str) -> None:
    assert build.moved(link, "docs/architecture.md", build.places()) == moved


def test_a_listed_function_becomes_its_source() -> None:
    link = "[`docs/website/build.py::main`](website/build.py)"
    assert build.with_excerpts(f"- see {link}") == f"- see {link}"
    assert build.with_excerpts(f"- {link}").partition("\n")[2] == f"{getsource(build.main)}```\n"
    with pytest.raises(KeyError, match="gone"):
        build.with_excerpts(f"- {link}".replace("main", "gone"))


def test_a_linked_source_has_a_page_with_its_definitions(tmp_path: Path) -> None:
    (tmp_path / "a.md").write_text(
        "[a](source/tutorials/demos/shop.html) [b](source/docs/website/build.py.html)"
    )
    sources.write_sources(tmp_path)
    source = (tmp_path / "source/docs/website/build.py.html").read_text()
    assert {"ROOT", "main"} <= set(re.findall(r'id="(\w+)"', source))
    assert "<details" not in source  # Its strings are text.
    folder = tmp_path / "source/tutorials/demos/shop.html"
    targets = re.findall(r'<li><a href="(.+?)"', folder.read_text())
    assert targets
    assert all((folder.parent / each).is_file() for each in targets)


@pytest.mark.parametrize(
    "parts",
    [
        ("try:\n    import a\nexcept ImportError:\n    pass\nimport b", "c = 1", "show_system()"),
        ("", "a = await b()  # stays", "# the picture\naxes = plt.subplots()\nc = 1"),
        ("", "plt.subplots()\nprint(1)", ""),
        ("", "draw(1)\nwith a:\n    b()", "draw(2)"),
        ("import a", "", ""),
        ("try:\n    import a\n    set_up_kernel()\nexcept ImportError:\n    pass", "b = 1", ""),
    ],
)
def test_imports_and_plotting_code_are_split_off(parts: tuple[str, str, str]) -> None:
    assert notebooks.split("\n\n".join(filter(None, parts))) == parts


def test_a_cell_has_folds_and_one_block_of_output(tmp_path: Path) -> None:
    printed = [nbformat.v4.new_output("stream", text=text) for text in ("1", "\n2\n")]
    cell = nbformat.v4.new_code_cell("import a\nprint(a)\nplt.plot()", outputs=printed)
    nbformat.write(nbformat.v4.new_notebook(cells=[cell]), tmp_path / "a.ipynb")
    (tmp_path / "site").mkdir()
    page = notebooks.page_of(tmp_path / "a.ipynb", tmp_path / "site/a.md")
    assert re.findall(r"<summary>(.+?)<", page) == ["Imports", "Plotting code"]
    assert f"{notebooks.output_fence('Output')}\n1\n2\n```" in page
