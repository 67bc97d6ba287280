"""A drawn change has an effect only when it is on, and a slow machine finds no mutant."""

import ast
from pathlib import Path

import pytest

from . import scope, switch
from .changes import changes_in, with_switches
from .new_lines import Line, new_lines
from .scope import CODE, ROOT, TESTS
from .search import counts
from .trials import FAILED, HUNG, PASSED, Result

SOURCE = """
def parts(count):
    found = []
    if count < 3 and count:
        found.append(max(count - 1, -count))
    return found
"""
DIFF = """diff --git old.py new.py
--- old.py
+++ new.py
@@ -3,2 +3,3 @@ def parts(count):
-    if count < 3:
-        found.append(count)
+    if size < 3:  # Only a name and this comment are new.
+        return size + 1
+    found.append(count)
@@ -9,0 +11 @@ def parts(count):
+    found.sort()
diff --git gone.py gone.py
--- gone.py
+++ /dev/null
@@ -1 +0,0 @@
-found.sort()
"""


def test_each_change_differs_from_the_code_and_only_where_it_says_so(monkeypatch):
    module, plain, changed = ast.parse(SOURCE), {}, {"_switch": switch}
    changes = dict(enumerate(changes_in(module)))
    exec(SOURCE, plain)  # noqa: S102
    exec(with_switches(module, changes).partition("\n")[2], changed)  # noqa: S102
    found = set()
    for number in switch.NONE, *changes:
        monkeypatch.setattr(switch, "active", number)
        for count in range(5):
            monkeypatch.setattr(switch, "affected", bytearray(switch.MAX_CHANGES))
            if changed["parts"](count) != plain["parts"](count):
                assert switch.affected[number]
                found.add(number)
    assert found == set(range(13)) - {7}  # `count - 1` is always the maximum.


@pytest.mark.parametrize(
    ("outcome", "control", "control_s", "is_found"),
    [
        (FAILED, PASSED, 20, True),
        (FAILED, FAILED, 1, False),
        (HUNG, PASSED, 1, True),
        (HUNG, PASSED, 11, False),
        (HUNG, HUNG, 30, False),
    ],
)
def test_a_failure_counts_only_if_its_control_passes_in_time(outcome, control, control_s, is_found):
    assert counts(Result("t", outcome, 30), Result("t", control, control_s)) is is_found


def test_a_line_is_not_new_if_it_has_moved_or_has_only_other_names():
    assert new_lines(DIFF) == {Line(Path("new.py"), 4)}


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ("a.x = None", "pass"),
        ("a.x[b] = 0", "pass"),
        ("b = a", "pass"),
        ("a.x |= b", "a.x = b"),
        ("a.x, a.y = b", "a.x, _ = b"),
        ("a.x = a.y = b", "a.y = b"),
        ("a.x = max(a.x, b)", "b"),
        ("return 0 < a <= b", "0 < a < b"),
    ],
)
def test_a_statement_can_be_replaced(right, wrong):
    changes = changes_in(ast.parse(f"def f(a, b):\n    {right}"))
    assert wrong in [each.replacement for each in changes if each.function == "is_on"]


def test_a_path_chooses_functions_and_the_mirrored_tests():
    code = ["broker/raft/raft.py::f,g"]
    assert scope.files_of(code) == {Path("broker/raft/raft.py"): ["f", "g"]}
    assert [*map(Path, scope.tests_of(code))] == [Path("tests/broker/raft")]
    module = ast.parse("def f(): ...\ndef h(): ...")
    assert scope.parts_of(module, ["f"]) == module.body[:1]
    with pytest.raises(ValueError, match="missing"):
        scope.parts_of(module, ["f", "missing"])


def test_the_listed_code_and_tests_exist():
    assert [each for each in (*CODE, *TESTS) if not any(ROOT.glob(each))] == []
