"""The Korean chapters have the structure, the code and the links of the English ones."""

import copy
import re
import shutil
from pathlib import Path

import nbformat
import pytest

from minikafka.tutorials.support import workshop
from minikafka.tutorials.support.language import (
    SVG_TEXT,
    korean_sentences,
    translated,
    translated_svg,
)

from ..support.documents import LINK, leads_somewhere
from . import korean, notebooks
from .sentences import sentences

FENCE = re.compile(r"^```.*?^```$", re.DOTALL | re.MULTILINE)
TRANSLATIONS = korean.translations()


@pytest.fixture(params=TRANSLATIONS, ids=lambda path: path.stem)
def path(request: pytest.FixtureRequest) -> Path:
    """The text of each translated chapter."""
    return request.param


def test_every_chapter_is_translated():
    assert [path.stem for path in TRANSLATIONS] == [path.stem for path in notebooks.sources()]


def test_the_notebook_is_made_from_its_text(path: Path):
    made, stored = korean.translated(path), notebooks.notebook_of(path)
    assert notebooks.is_current(made, stored), "run `python -m tests.tutorials.korean`"


def test_a_notebook_gets_new_output_of_the_english_one(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    text = Path(shutil.copy(TRANSLATIONS[0], tmp_path))
    made = korean.translated(text)
    outdated = copy.deepcopy(made)
    for cell in outdated.cells:
        if cell.cell_type == "code":
            cell["outputs"] = []
    nbformat.write(outdated, text.with_suffix(".ipynb"))
    monkeypatch.setattr(korean, "TRANSLATIONS", tmp_path)
    monkeypatch.setattr(korean, "notebook_of", lambda path: path.with_suffix(".ipynb"))
    korean.main()
    assert nbformat.read(text.with_suffix(".ipynb"), 4) == made


def test_headings_and_code_are_those_of_the_english_chapter(path: Path):
    english = nbformat.read(notebooks.TUTORIALS / f"{path.stem}.ipynb", 4)
    for here, there in zip(korean.translated(path).cells, english.cells, strict=True):
        assert FENCE.findall(here.source) == FENCE.findall(there.source)
        texts = [FENCE.sub("", cell.source) for cell in (here, there)]
        shapes = [re.findall(r"^#+ |^\*\*\d+\.\*\*|</?details>", text, re.M) for text in texts]
        assert shapes[0] == shapes[1]


def test_links_lead_somewhere(path: Path):
    notebook = notebooks.notebook_of(path)
    targets = [each for each in LINK.findall(path.read_text()) if "://" not in each]
    assert [each for each in targets if not leads_somewhere(notebook, each)] == []


def test_the_first_cell_chooses_korean(path: Path):
    assert notebooks.USE_KOREAN in korean.translated(path).cells[1].source


def test_each_sentence_of_the_checks_is_translated_with_its_values():
    for english in (*sentences(), *korean_sentences()):
        values = [f"<{number}>" for number in range(english.count("{}"))]
        found = translated(english.format(*values), "ko")
        assert not re.search(r"[a-z]{2} [a-z]+ [a-z]{2}", re.sub("`.*`", "", found)), english
        assert not found.isascii(), english
        assert all(each in found for each in values), english
        if english in korean_sentences():
            assert found == korean_sentences()[english].format(*values)


def test_no_translation_is_left_over():
    whole = {each for each in korean_sentences() if each.endswith((".", "?"))}
    assert [each for each in whole - {*sentences()} if not each.startswith("{}({})")] == []


def test_a_notebook_gets_its_hints_in_korean(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setattr(workshop, "_language", "en")
    workshop.use_language("ko")
    workshop.check("6.2", {1, 2})
    assert re.fullmatch(r"[^a-z]+\{1, 2\}[^a-z]+", capsys.readouterr().out)


def test_the_glossary_has_the_terms_of_the_english_one():
    docs = notebooks.TUTORIALS.parent / "docs"
    english, ours = (
        re.findall(r"^\| (?!terms? |용어 )(.+?) \|", (docs / name).read_text(), re.MULTILINE)
        for name in ("glossary.md", "glossary.ko.md")
    )
    assert [term for term in english if not any(term in each for each in ours)] == []


def test_the_labels_of_figures_are_translated(path: Path):
    outputs = [each for cell in korean.translated(path).cells for each in cell.get("outputs", [])]
    figures = [each.get("data", {}).get(korean.SVG, "") for each in outputs]
    opening = f"figures/{path.stem[:2]}.svg"
    figures.append((notebooks.notebook_of(path).parent / opening).read_text())
    assert figures[-1] == translated_svg((notebooks.TUTORIALS / opening).read_text(), "ko")
    labels = SVG_TEXT.findall("".join(figures))
    assert [each for each in labels if re.search("[a-z]{2} [a-z]{2}", each)] == []


def test_a_label_that_looks_like_markup_stays_text():
    svg = "<text>&lt;a&gt; &amp; b</text>"
    assert translated_svg(svg, "ko") == svg
