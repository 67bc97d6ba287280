"""Tutorials: chapters as notebooks, and the programs that they use.

small_broker   the broker that readers build
small_voter    the Raft voter of chapter 9
small_in_sync  the in-sync rules of chapter 10

demos/         small programs to read and run
labs/          experiments that `minikafka lab` runs
checks/        tests a reader's broker
checker/       searches for mistakes in a reader's voter and in-sync rules
exercises/     tests the solutions of exercises
support/       what the notebooks and the demos import
"""

import sys
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from types import ModuleType


class _WithoutSupport(Loader):
    """Finds `tutorials.support.kernel` also as `tutorials.kernel`, and so on.

    Readers have their answers in copies of the course that import these names. Both names must
    give the same module, since it keeps state such as the reader's language.
    """

    NAMES = (
        *("classroom", "demo_command", "demo_orders", "group_members", "joining"),
        *("kernel", "operating", "pictures", "quorum", "workshop"),
    )

    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        package, _dot, module = name.rpartition(".")
        return ModuleSpec(name, self) if package == __name__ and module in self.NAMES else None

    def exec_module(self, module: ModuleType) -> None:
        name = module.__name__.rpartition(".")[2]
        sys.modules[module.__name__] = import_module(f".support.{name}", __name__)


sys.meta_path.append(_WithoutSupport())
