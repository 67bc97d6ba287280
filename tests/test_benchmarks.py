"""The runner of the benchmarks: selection, order of the rounds, failures, and tables."""

import re
import sys
from dataclasses import replace

import pytest

from minikafka.benchmarks import __main__ as command
from minikafka.benchmarks import runner
from minikafka.benchmarks.process import ROOT, Python
from minikafka.benchmarks.report import Table
from minikafka.benchmarks.suite import Case, Effort, Suite
from minikafka.benchmarks.suites import SUITES, following
from minikafka.benchmarks.targets import Target

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(sys.platform != "linux", reason="the benchmarks read /proc"),
]

A, B = Target("A", None), Target("B", None)
COLD = Effort(warms_up=False)
MACHINE = "<!-- machine -->\nMachine: laptop.\n<!-- end -->\n"
EMPTY_PAGE = f"{MACHINE}<!-- measured: suite -->\n<!-- end -->\n"


def logging_case(log: list[str], **options) -> Case:
    def measure(cluster, effort):
        try:
            while True:
                log.append(cluster.target.name)
                yield {"position": len(log)}
        finally:
            log.append(".")

    return Case("case", measure, **options)


@pytest.mark.parametrize("touches_memory", [True, False])
def test_a_suite_decides_whether_memory_is_touched_first(monkeypatch, touches_memory):
    touches = []
    monkeypatch.setattr(runner.machine, "touch_memory", lambda: touches.append(None))
    suite = Suite("suite", [A], [logging_case([])], touches_memory=touches_memory)
    list(runner.run([suite], Effort()))
    assert len(touches) == touches_memory


def test_targets_take_turns_and_the_warm_up_does_not_count(monkeypatch):
    monkeypatch.setattr(runner.machine, "touch_memory", lambda: None)
    log = []
    (table,) = runner.run([Suite("suite", [A, B], [logging_case(log)])], Effort())
    assert "".join(log) == "AB" + "ABBAAB" + ".."
    assert table.cases == {"case": {"position": {"A": [3, 6, 7], "B": [4, 5, 8]}}}


def test_a_final_case_has_one_target_after_the_other():
    log = []
    list(runner.run([Suite("suite", [A, B], [logging_case(log, is_final=True)])], COLD))
    assert "".join(log) == "AAA.BBB."


def test_a_final_case_stops_the_targets_that_it_leaves_out(monkeypatch):
    log, close = [], runner.Cluster.close
    monkeypatch.setattr(runner.Cluster, "close", lambda self: (log.append("-"), close(self)))
    case = logging_case(log, is_final=True, without=[B])
    list(runner.run([Suite("suite", [A, B], [case])], COLD))
    assert "".join(log) == "-AAA.-"


def test_a_failure_and_a_missing_target_are_noted_and_the_others_are_measured():
    def measure(cluster, effort):
        while cluster.target is A:
            yield {"ms": 1}
        raise TimeoutError

    missing = replace(A, name="missing", version=lambda: None)
    (table,) = runner.run([Suite("suite", [A, B, missing], [Case("case", measure)])], COLD)
    assert table.cases == {"case": {"ms": {"A": [1, 1, 1]}}}
    assert table.failures == {
        "missing": ["start: FileNotFoundError: it is not installed; see benchmarks/README.md"],
        "B": ["case: TimeoutError: "],
    }


@pytest.mark.parametrize(
    ("names", "rows", "expected"),
    [
        ([], [], {"one": ["fast", "slow"], "two": ["slow"]}),
        (["two"], [], {"two": ["slow"]}),
        (["goals"], [], {"one": ["fast"]}),
        (["goals", "two"], [], {"one": ["fast"], "two": ["slow"]}),
        ([], ["as"], {"one": ["fast"]}),
    ],
)
def test_suites_rows_and_targets_are_selected(names, rows, expected):
    slow = replace(logging_case([]), name="slow")
    fast = replace(slow, name="fast", is_goal=True)
    suites = [Suite("one", [A, B], [fast, slow]), Suite("two", [A, B], [slow])]
    chosen = runner.select(suites, names, rows, ["b"])
    assert {suite.name: [case.name for case in suite.cases] for suite in chosen} == expected
    assert all(suite.targets == [A] for suite in chosen)


def test_a_table_has_medians_and_ratios_and_replaces_only_its_own_part_of_a_page():
    table = Table("suite", ["A", "B"], "versions", "laptop")
    for value in (9_000, 1_000, 1_500):
        table.add("case", "A", {"MB/s": value, "ms": 0.12345})
    table.add("case", "B", {"MB/s": 600})
    page = "<!-- measured: suite -->\n{}<!-- end -->\n<!-- measured: other -->\nold\n<!-- end -->\n"
    page = MACHINE + page
    assert table.written_into(page.format("old\n")) == page.format(
        "\n| | | A | B | ÷ B |\n"
        "|---|---|---:|---:|---:|\n"
        "| case | MB/s | 1,500 | 600 | 2.50 |\n"
        "| | ms | 0.123 | | |\n"
        "\n<sub>versions</sub>\n\n"
    )
    with pytest.raises(ValueError, match="suite"):
        table.written_into("no marker")


@pytest.mark.parametrize(("compared_with", "ratio"), [(None, "2.00"), ("C", "3.00")])
def test_the_page_has_one_ratio_and_the_terminal_all(compared_with, ratio):
    table = Table("suite", ["A", "B", "C"], compared_with=compared_with)
    for target, value in (("A", 6), ("B", 3), ("C", 2)):
        table.add("case", target, {"ms": value})
    assert f"| 6 | 3 | 2 | {ratio} |\n" in table.written_into(EMPTY_PAGE)
    assert "| 6 | 3 | 2 | 2.00 | 3.00 |\n" in table.markdown()


def test_a_table_names_its_machine_only_while_the_page_names_another():
    page = f"{EMPTY_PAGE}<!-- measured: other -->\n<sub>Old.</sub>\n<!-- end -->\n"
    for machine in ("desktop", "server"):
        page = Table("suite", ["A"], "New.", machine).written_into(page)
        assert page.startswith(MACHINE.replace("laptop", machine))
        assert re.findall("<sub>(.*)</sub>", page) == ["New.", "Old. Machine: laptop."]
    page = Table("other", ["A"], "New.", "server").written_into(page)
    assert re.findall("Machine: .*", page) == ["Machine: server."]


def test_a_table_gets_the_machine_and_the_ratio_of_its_suite():
    (table,) = runner.run([Suite("suite", [A, B], [], compared_with="B")], COLD)
    assert (table.machine, table.compared_with) == (runner.machine.describe(), "B")


def test_each_table_of_the_page_has_the_columns_that_its_suite_writes():
    page = written = command.PAGE.read_text("utf-8")
    for suite in command._with_table():
        targets = [target.name for target in suite.targets]
        assert suite.compared_with in (None, *targets[1:])
        table = Table(suite.name, targets, compared_with=suite.compared_with)
        written = table.written_into(written)
    heads = re.compile(r"<!-- measured: .*\n\n.*")
    assert heads.findall(written) == heads.findall(page)


@pytest.fixture
def listed(monkeypatch, capsys):
    """Return the names of the suites that the command would run with some arguments."""

    def names(*arguments: str) -> list[str]:
        monkeypatch.setattr(sys, "argv", ["benchmarks", "--list", *arguments])
        assert command.main() == 0
        return re.findall(r"^(\S+) ", capsys.readouterr().out, re.MULTILINE)

    return names


def test_write_runs_one_suite_for_each_table_of_the_page(listed):
    page = (ROOT / "docs/performance.md").read_text("utf-8")
    assert sorted(listed("--write")) == sorted(re.findall(r"<!-- measured: (\S+) -->", page))
    assert listed("--write", "latency") == ["latency"]


def test_both_clients_and_the_burst_get_a_column_for_a_baseline():
    python = Python(path="before")
    suites = command._with_baseline(runner.select(SUITES, ["clients", "burst"], [], []), python)
    libraries = [[t.library for t in suite.targets if t.python == python] for suite in suites]
    assert libraries == [["minikafka", "minikafka.sync"], ["minikafka"]]


def test_the_page_gets_no_column_for_a_baseline(tmp_path, monkeypatch):
    monkeypatch.setattr(command, "PAGE", tmp_path / "page.md")
    command.PAGE.write_text(EMPTY_PAGE)
    command._write(Table("suite", ["A", "baseline", "B", "baseline.sync"]))
    assert "| | | A | B | ÷ B |\n" in command.PAGE.read_text("utf-8")


@pytest.mark.parametrize(
    ("failing", "writes", "status"),
    [("baseline", True, 0), ("baseline.sync", True, 0), ("B", True, 1), ("baseline", False, 1)],
)
def test_a_row_that_a_baseline_cannot_run_does_not_hold_back_the_table(
    tmp_path, monkeypatch, failing, writes, status
):
    def measure(cluster, effort):
        if cluster.target.name == failing:
            raise AttributeError("this release has no such method")
        while True:
            yield {"rate": 7}

    monkeypatch.setattr(command, "PAGE", tmp_path / "page.md")
    monkeypatch.setattr(command.machine, "BUSY_CORES", float("inf"))  # Other tests are running.
    command.PAGE.write_text(EMPTY_PAGE)
    targets = [A, Target("baseline", None), B, Target("baseline.sync", None)]
    suite = Suite("suite", targets, [Case("new method", measure)])
    assert command._measure([suite], COLD, None, writes) == status
    is_written = "| new method | rate | 7 | 7 | 1.00 |" in command.PAGE.read_text("utf-8")
    assert is_written == (status == 0)


def test_a_suite_without_a_table_runs_only_without_write(listed, capsys):
    assert listed() == [suite.name for suite in SUITES]
    assert listed("aged") == ["aged"]
    with pytest.raises(SystemExit) as refusal:
        listed("--write", "latency", "aged")
    assert refusal.value.code == 2
    assert "aged" in capsys.readouterr().err.splitlines()[-1]


@pytest.mark.parametrize("readme", ["README.md", "README.ko.md"])
@pytest.mark.parametrize("row", ["`send`, 100 B", "`getmany`, 100 B"])
def test_the_readme_has_the_measured_rates_in_thousands(readme, row):
    page = (ROOT / "docs/performance.md").read_text("utf-8")
    (thousands,) = re.findall(rf"\| {row} \| records/s \| ([\d,]+),\d{{3}} \|", page)
    assert f" {thousands},000" in (ROOT / readme).read_text("utf-8")


async def test_the_queue_to_search_is_filled(broker):
    await following._fill(broker, 10)
    assert len(broker.records("minikafka-queue.mail")) == 10
