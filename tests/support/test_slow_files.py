"""Only the quick tier ignores a file, and only if all its tests are slow.

These tests are quick ones, so that a mistake in the hook does not hide them too.
"""

from types import SimpleNamespace

import pytest

from . import tiers


@pytest.fixture
def is_ignored(tmp_path):
    def ask(source: str, expression: str = "not slow") -> bool | None:
        path = tmp_path / "test_some.py"
        path.write_text(f"import pytest\n\n{source}\n")
        return tiers.pytest_ignore_collect(
            path, SimpleNamespace(getoption={"markexpr": expression}.get)
        )

    return ask


@pytest.mark.parametrize("marks", ["pytest.mark.slow", "[\n    pytest.mark.heavy,\n]"])
def test_only_the_quick_tier_ignores_a_slow_file(is_ignored, marks):
    source = f"pytestmark = {marks}"
    assert is_ignored(source) is True
    for expression in ("", "slow", "not heavy", "not slow or posix"):
        assert is_ignored(source, expression) is None, expression


@pytest.mark.parametrize(
    "source",
    [
        "class TestNodes:\n    pytestmark = pytest.mark.slow",
        "# pytestmark = pytest.mark.slow",
        "pytestmark = pytest.mark.usefixtures('slow_disk')",
        "@pytest.mark.slow\ndef test_node(): pass",
    ],
)
def test_a_file_that_may_have_quick_tests_is_collected(is_ignored, source):
    assert is_ignored(source) is None
