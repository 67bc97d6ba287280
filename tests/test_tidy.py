"""The countable rules of this house, kept by a test. Review keeps the rest.

    size        columns of a line
    words       docstrings, forbidden names, nothing left for later
    shape       relative imports without cycles, PURE modules, empty doors (`__init__.py`) that list
                their modules, the list of packages, no function that users' tests replace
    promises    links and `path::symbol` in the documents,
                a decision for each dependency, a change log for each version
    systems     file names that Windows accepts, commands that zsh accepts,
                no question about the platform outside hosting/system, an encoding for all text

import-linter checks the import rules: see .ci/imports.toml. Every check gathers all that it
finds, so that one run tells everything; each complaint begins with file and line.
"""

import ast
import gc
import re
import sys
import tomllib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from importlib.metadata import packages_distributions
from pathlib import Path
from typing import Any

import pytest
from grimp import build_graph

from minikafka import __version__, worker
from minikafka.protocol.api import API_MODULES

from .support.checkout import ROOT
from .support.documents import (
    CODE_REFERENCE,
    LINK,
    is_code,
    leads_somewhere,
    name,
    text,
    tree,
)

pytestmark = pytest.mark.slow

PACKAGES = (
    "protocol",
    "transport",
    "hosting",
    "broker",
    "client",
    "cli",
    "django_backend",
    "history",
    "registry",
    "tasks",
    "testing",
    "tutorials",
    "typed_values",
    "ui",
    "worker",
)
OTHER_CODE = ("docs", "tests", "benchmarks", "tutorials")

MAX_COLUMNS = 100

FORBIDDEN_NAMES = {"common", "helper", "helpers", "misc", "util", "utils"}
LEFT_FOR_LATER = re.compile(r"\b(TOD[O]|FIXM[E]|XX[X]|NotImplementedErro[r])\b")  # not itself
OUTSIDE_WORLD = {"asyncio", "os", "pathlib", "random", "socket", "threading", "time", "uvloop"}

IN_USERS_PROCESS = re.compile(
    r"(client|django_backend|tasks|transport|typed_values|worker)/"
    r"|hosting/(callables|clock|failure_report|real_time)"
    r"|testing/(?!node/|fork_server)|\w+\.py"
)
OFTEN_MOCKED = {
    r"asyncio\.sleep": "`from asyncio.tasks import sleep`",
    r"time\.sleep": "`block_for` in hosting/real_time.py",
    r"uuid\.uuid4": "`os.urandom`",
    r"random\.[a-z]\w*": "an instance of `Random` or `SystemRandom`",
}
"""Functions that the tests of users replace or seed, and what to use instead."""

REFUSED_BY_WINDOWS = re.compile(
    r'(?i)[<>:"|?*\\]|[. ]$|/(aux|con|nul|prn|com\d|lpt\d)(\.|$)|^.{130}'
)
"""A path may have 260 characters there. Half of them are left for the folder of the clone."""

QUOTED = re.compile(r"'[^']*'|\"[^\"]*\"")
SPECIAL_IN_ZSH = re.compile(r"(^|\s)(#|=\w)|\S\[|(?<!\$)\?|(?<!/)\*")
"""At its prompt, zsh takes a comment for arguments, and refuses a pattern that matches no file."""
KNOWS_THE_SYSTEM = re.compile(r"hosting/system/|tutorials/small_broker\.py")
PLATFORM_CHECK = re.compile(
    r"\b(sys\.platform|os\.name|os\.uname)\b|platform\.system\(\) (==|!=|in)"
    r"|(has|get)attr\((os|select|signal|socket),|from (sys import .*platform|os import .*name)"
)

READERS_FILE = "my_broker.py"
"""Readers of the tutorials write this file. It is not in the repository."""


Function = ast.FunctionDef | ast.AsyncFunctionDef
Definition = Function | ast.ClassDef


@pytest.fixture(scope="module", autouse=True)
def parsed_files() -> Iterator[None]:
    """Keep all parsed files, and only here: garbage collections with them take seconds."""
    gc.disable()
    yield
    tree.cache_clear()
    gc.enable()


@cache
def documents() -> tuple[Path, ...]:
    """Every Markdown file of the project."""
    return (*sorted(ROOT.glob("*.md")), *(p for d in OTHER_CODE for p in under(d, "md")))


def sources() -> Iterator[Path]:
    """Every Python file that is installed."""
    yield from sorted(ROOT.glob("*.py"))
    for package in PACKAGES:
        for path in under(package, "py"):
            # Demos and the chapters are scripts, and migrations (0001_...) are generated.
            if (path.parent / "__init__.py").exists() and path.stem.isidentifier():
                yield path


def all_code() -> Iterator[Path]:
    """Every Python file."""
    others = (path for directory in OTHER_CODE for path in under(directory, "py"))
    yield from dict.fromkeys((*sources(), *others))


def under(directory: str, suffix: str) -> list[Path]:
    """The files with this suffix below a directory, in order."""
    return sorted((ROOT / directory).rglob(f"*.{suffix}"))


def docstring(path: Path) -> str:
    """The module's docstring, or an empty text."""
    return ast.get_docstring(tree(path)) or ""


def lines(path: Path) -> list[tuple[int, str]]:
    """The lines of a file with their numbers."""
    return list(enumerate(text(path).splitlines(), 1))


def project() -> dict[str, Any]:
    """The tables of pyproject.toml."""
    return tomllib.loads(text(ROOT / "pyproject.toml"))


def none_of(complaints: Iterable[str]) -> None:
    """Fail with all complaints, one a line, unless there are none."""
    found = list(complaints)
    if found:
        pytest.fail("\n".join(found), pytrace=False)


def test_no_line_is_wider_than_its_limit():
    none_of(
        f"{name(path)}:{number}: {len(line)} columns"
        for path in all_code()
        for number, line in lines(path)
        if len(line) > MAX_COLUMNS
    )


def test_every_module_says_what_it_is():
    none_of(f"{name(path)}:1: no docstring" for path in all_code() if not docstring(path))


def test_everything_public_says_what_it_does():
    none_of(
        f"{name(path)}:{node.lineno}: {node.name} has no docstring"
        for path in sources()
        for node in public_definitions(tree(path))
        if not ast.get_docstring(node)
    )


def public_definitions(parent: ast.Module | ast.ClassDef) -> Iterator[Definition]:
    """Functions, classes and their methods whose names do not begin with an underscore."""
    for node in parent.body:
        if isinstance(node, Definition) and not node.name.startswith("_"):
            if not is_overload(node):
                yield node
            if isinstance(node, ast.ClassDef):
                yield from public_definitions(node)


def is_overload(node: Definition) -> bool:
    """Whether this is one of several signatures, of which the last one has the docstring."""
    return any(
        ast.unparse(decorator) in ("overload", "typing.overload")
        for decorator in node.decorator_list
    )


def test_no_file_has_a_name_that_says_nothing():
    none_of(
        f"{name(path)}:1: a name that says nothing about what is in it"
        for path in all_code()
        if FORBIDDEN_NAMES & {part.removesuffix(".py") for part in path.relative_to(ROOT).parts}
    )


def test_windows_can_check_out_every_file():
    paths = [
        path
        for folder in {*PACKAGES, *OTHER_CODE}
        for path in (ROOT / folder).rglob("*")
        if "__pycache__" not in path.parts
    ]
    spellings = Counter(name(path).lower() for path in paths)
    none_of(
        f"{name(path)}:1: a link, a name that Windows refuses, or one that differs only in case"
        for path in paths
        if path.is_symlink()
        or REFUSED_BY_WINDOWS.search(name(path))
        or spellings[name(path).lower()] > 1
    )


def test_nothing_is_left_for_later():
    none_of(
        f"{name(path)}:{number}: {line.strip()}"
        for path in (*all_code(), *documents())
        for number, line in lines(path)
        if LEFT_FOR_LATER.search(line)
    )


def test_imports_inside_the_package_are_relative():
    none_of(
        f"{name(path)}:{line}: imports {module} by its full name"
        for path in sources()
        for line, module in imports(tree(path))
        if module.split(".")[0] == "minikafka"
    )


def test_pure_modules_do_not_reach_the_outside_world():
    graph = build_graph(
        "minikafka",
        include_external_packages=True,
        exclude_type_checking_imports=True,
        cache_dir=None,
    )
    for path, used in uses_of_the_worker():  # Its interface loads them at run time.
        module = f"minikafka.worker.{worker._MODULES[used]}"
        graph.add_import(importer=dotted(path.with_suffix("")), imported=module)
    none_of(
        f"{name(path)}:1: PURE, and reaches the outside world: {' -> '.join(chain)}"
        for path in sources()
        if is_pure(path)
        for outside in sorted(OUTSIDE_WORLD & graph.modules)
        if (chain := graph.find_shortest_chain(dotted(path.with_suffix("")), outside))
    )


def test_no_module_imports_itself_through_others():
    """Imports for the type checker and imports inside functions count too."""
    graph = build_graph("minikafka", cache_dir=None)
    # For `__version__`. Python loads a package before its modules, so this adds no dependency.
    graph.remove_import(importer="minikafka.transport.connection", imported="minikafka")
    none_of(
        f"an import cycle: {module} -> {' -> '.join(chain)}"
        for module in sorted(graph.modules)
        for imported in graph.find_modules_directly_imported_by(module)
        if (chain := graph.find_shortest_chain(importer=imported, imported=module))
    )


def test_the_interface_of_the_worker_has_just_what_the_task_queue_uses():
    declared = {
        alias.name: node.module
        for node in ast.walk(tree(ROOT / "worker/__init__.py"))
        if isinstance(node, ast.ImportFrom) and node.level
        for alias in node.names
    }
    assert declared == worker._MODULES
    assert declared.keys() == {used for _, used in uses_of_the_worker()}


def uses_of_the_worker() -> Iterator[tuple[Path, str]]:
    """The files of the task queue, with each name that they import from `worker/`."""
    for path in under("tasks", "py"):
        depth = len(path.relative_to(ROOT).parts)
        for node in ast.walk(tree(path)):
            if isinstance(node, ast.ImportFrom) and (node.level, node.module) == (depth, "worker"):
                yield from ((path, alias.name) for alias in node.names)


def is_pure(path: Path) -> bool:
    """Whether the module calls itself PURE; a door may say so of the modules behind it."""
    return path.name != "__init__.py" and bool(re.search(r"\bPURE\b", docstring(path)))


def dotted(path: Path) -> str:
    """The name by which a module or package is imported."""
    return ".".join(("minikafka", *path.relative_to(ROOT).parts))


def imports(parent: ast.AST) -> Iterator[tuple[int, str]]:
    """Line and module of every import, those in functions too; relative ones begin with dots."""
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.Import):
            yield from ((node.lineno, alias.name) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield node.lineno, "." * node.level + (node.module or "")
        elif not isinstance(node, ast.expr):
            yield from imports(node)


def test_code_in_a_users_process_avoids_functions_that_tests_replace():
    """`from time import sleep` is no remedy: a module that loads during a test keeps the mock."""
    none_of(
        f"{name(path)}:{line}: tests replace {used}; use {remedy}"
        for path in sources()
        if IN_USERS_PROCESS.match(name(path))
        for line, used in imported_names(tree(path))
        for pattern, remedy in OFTEN_MOCKED.items()
        if re.fullmatch(pattern, used)
    )


def imported_names(module: ast.Module) -> Iterator[tuple[int, str]]:
    """Line and full name of everything that a module takes from others, such as `time.sleep`."""
    nodes = list(ast.walk(module))
    aliases = (alias for node in nodes if isinstance(node, ast.Import) for alias in node.names)
    modules = {alias.asname or alias.name: alias.name for alias in aliases}
    for node in nodes:
        match node:
            case ast.ImportFrom(level=0):
                yield from ((node.lineno, f"{node.module}.{alias.name}") for alias in node.names)
            case ast.Attribute(value=ast.Name(id=variable)) if variable in modules:
                yield node.lineno, f"{modules[variable]}.{node.attr}"


def test_only_one_package_asks_for_the_platform():
    none_of(
        f"{name(path)}:{number}: ask hosting/system for an operation instead"
        for path in sources()
        if not KNOWS_THE_SYSTEM.match(name(path))
        for number, line in lines(path)
        if PLATFORM_CHECK.search(line)
    )


def test_text_files_and_pipes_have_an_encoding():
    none_of(
        f'{name(path)}:{node.lineno}: add encoding="utf-8"; Windows would use its code page'
        for path in sources()
        if ROOT / "tutorials" not in path.parents
        for node in ast.walk(tree(path))
        if isinstance(node, ast.Call) and uses_default_encoding(node)
    )


def uses_default_encoding(call: ast.Call) -> bool:
    """Whether a call opens a file or pipe for text without an encoding, judged by its name."""
    options = {each.arg: each.value for each in call.keywords}
    if "encoding" in options:
        return False
    given = [each.value for each in (*call.args, *options.values()) if type(each) is ast.Constant]
    mode = next((each for each in map(str, given) if re.fullmatch("[rwax][bt+]*", each)), "")
    match call.func:
        case ast.Name(id="open") | ast.Attribute(attr="fdopen"):
            return "b" not in mode
        case ast.Attribute(attr="open" | "File" | "TemporaryFile" | "NamedTemporaryFile"):
            return bool(mode) and "b" not in mode
        case ast.Attribute(attr="read_text" | "write_text"):
            return "utf-8" not in given
    return getattr(options.get("text"), "value", None) is True


def test_doors_import_nothing_of_ours():
    none_of(
        f"{name(path)}:{line}: a door that imports {module}, whoever comes in"
        for path in sources()
        if path.name == "__init__.py"
        for line, module in imports(outermost(tree(path)))
        if module.startswith((".", "minikafka"))
    )


def outermost(module: ast.Module) -> ast.Module:
    """What runs when the module is imported: no functions, nothing for the type checker alone."""
    body = [
        node
        for node in module.body
        if not isinstance(node, Definition)
        and not (isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING")
    ]
    return ast.Module(body, type_ignores=[])


def test_tests_reach_the_parts_of_a_node_through_one_accessor():
    private = re.compile(r"\b(?:node|nodes\[\w+\])\._[a-z]")
    none_of(
        f"{name(path)}:{number}: use `parts_of` in tests/support/parts.py"
        for path in (ROOT / "tests").rglob("*.py")
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if private.search(line)
    )


def test_no_file_imports_a_test_file():
    """tests/kafka does so on purpose: it runs the same tests against Apache Kafka."""
    none_of(
        f"{name(path)}:{node.lineno}: move what it shares with {part} to a module of its own"
        for path in under("tests", "py")
        if path.parent != ROOT / "tests/kafka"
        for node in tree(path).body
        if isinstance(node, ast.ImportFrom)
        for part in (*(node.module or "").split("."), *(alias.name for alias in node.names))
        if part.startswith("test_") or part == "conftest"
    )


def test_every_package_is_installed():
    found = {"minikafka"} | {
        dotted(path.parent)
        for package in PACKAGES
        for path in (ROOT / package).rglob("__init__.py")
    }
    listed = set(project()["tool"]["setuptools"]["packages"])
    none_of(
        f"pyproject.toml:1: packages and directories differ in {each}" for each in found ^ listed
    )


def test_every_module_is_in_the_list_of_its_folder():
    none_of(
        f"{name(path.parent / '__init__.py')}:1: the docstring does not list {path.stem}"
        for path in sources()
        if path.parent != ROOT and ROOT / "tutorials" not in path.parents
        if path.name not in ("__init__.py", "__main__.py") and path.stem not in API_MODULES.values()
        if not re.search(rf"\b{path.stem}\b", docstring(path.parent / "__init__.py"))
    )


def test_documents_name_code_that_exists():
    none_of(
        f"{name(path)}:{number}: there is no {reference.group().strip('`')}"
        for path in documents()
        for number, line in lines(path)
        for reference in CODE_REFERENCE.finditer(line)
        if reference[1] != READERS_FILE and not is_code(reference[1], reference[2])
    )


def test_links_in_documents_lead_somewhere():
    none_of(
        f"{name(path)}:{number}: {target} leads nowhere"
        for path in documents()
        if ROOT / "tutorials/sources" not in path.parents  # Its links start at the notebooks.
        for number, line in lines(path)
        for target in LINK.findall(line)
        if "://" not in target and not leads_somewhere(path, target)
    )


def test_commands_in_documents_can_be_pasted_into_zsh():
    none_of(
        f"{name(path)}:{number}: zsh, the shell of macOS, misreads {found[0].strip()!r}"
        for path in documents()
        for number, command in typed_commands(path)
        if (found := SPECIAL_IN_ZSH.search(QUOTED.sub("_", command)))
    )


def typed_commands(document: Path) -> Iterator[tuple[int, str]]:
    """The lines for a shell, with their numbers. A block that begins with `# /PATH` is a file."""
    content = text(document)
    for block in re.finditer(r"```(sh|console)\n(?!# /)(.*?)```", content, re.DOTALL):
        first = content.count("\n", 0, block.start(2)) + 1
        for number, line in enumerate(block[2].splitlines(), first):
            if block[1] == "sh" or line.startswith("$ "):
                yield number, line


def test_pages_that_the_source_names_exist():
    none_of(
        f"{name(path)}:1: {target} leads nowhere"
        for path in sources()
        for target in re.findall(r"\bdocs/[\w/.-]+\.md(?:#[\w-]+)?", text(path))
        if not leads_somewhere(ROOT / "README.md", target)
    )


@pytest.mark.slow  # It finds the distribution of a module only if that is installed.
def test_whatever_is_imported_is_required():
    runtime, for_labs, for_metrics, for_ui, for_registry, for_django, everything = required()
    installed = dict.fromkeys(sources(), runtime)
    installed |= dict.fromkeys(under("tutorials/labs", "py"), runtime | for_labs)
    installed |= dict.fromkeys(under("hosting", "py"), runtime | for_metrics)
    installed |= dict.fromkeys(under("ui", "py"), runtime | for_ui)
    installed |= dict.fromkeys(under("registry/formats", "py"), runtime | for_registry)
    installed |= dict.fromkeys(under("django_backend", "py"), runtime | for_django)
    installed |= dict.fromkeys(under("tasks/sqlalchemy", "py"), runtime | {"sqlalchemy"})
    installed[ROOT / "tasks/service/reloading.py"] = runtime | {"watchfiles"}
    installed[ROOT / "tutorials/support/pictures.py"] = everything  # Only the notebooks use it.
    installed[ROOT / "testing/pytest_plugin.py"] = runtime | {"pytest"}  # Only pytest loads it.
    none_of(
        f"{name(path)}:{line}: imports {module}, which pyproject.toml does not require"
        for path in all_code()
        for line, module in imports(tree(path))
        if not provides(installed.get(path, everything), module.split(".")[0])
    )


def provides(distributions: set[str], package: str) -> bool:
    """Whether a top-level package is Python's, ours, or in one of the distributions."""
    if package in sys.stdlib_module_names or package in ("", "minikafka"):
        return True
    carriers = packages_of_distributions().get(package, [package])
    return any(each.lower().replace("_", "-") in distributions for each in carriers)


@cache
def packages_of_distributions() -> Mapping[str, list[str]]:
    """For each package that can be imported, the distributions that bring it."""
    return packages_distributions()


def required() -> tuple[set[str], ...]:
    """The distributions needed to run, for each of five extras, and for anything."""
    table: dict[str, Any] = project()["project"]
    groups: dict[str, list[str]] = {"": table["dependencies"], **table["optional-dependencies"]}
    names = {
        name: {re.split(r"[^\w.-]", each)[0] for each in group} for name, group in groups.items()
    }
    everything = set[str]().union(*names.values()) - {"minikafka"}
    extras = (names[each] for each in ("labs", "metrics", "ui", "registry", "django"))
    return names[""], *extras, everything


def test_every_dependency_has_a_decision():
    decided = "".join(text(path) for path in (ROOT / "docs/decisions").glob("*.md"))
    none_of(
        f"pyproject.toml:1: no decision in docs/decisions/ names `{package}`"
        for package in sorted(required()[-1])
        if f"`{package}`" not in decided
    )


@pytest.mark.parametrize("readme", ["README.md", "README.ko.md"])
def test_the_readme_lists_the_top_folders(readme: str):
    listed = re.findall(r"^\| `(\w+)/` \|", text(ROOT / readme), re.MULTILINE)
    assert sorted(listed) == sorted({*PACKAGES, *OTHER_CODE})


def test_the_change_log_has_this_version():
    titles = re.findall(r"^## (\S+)", text(ROOT / "CHANGELOG.md"), re.MULTILINE)
    none_of([] if __version__ in titles else [f"CHANGELOG.md:1: no entry for {__version__}"])
