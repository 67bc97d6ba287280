"""The archive that a browser downloads has the modules that the scenes import."""

import subprocess
import sys

import pytest

from minikafka.docs.website.scenes.build import _sources

pytestmark = pytest.mark.slow

IMPORTED = """
import sys
known = {*sys.modules, *sys.stdlib_module_names} - {"minikafka"}
import minikafka.docs.website.scenes.server
for name, module in sys.modules.items():
    if name.split(".")[0] not in known and str(vars(module).get("__file__")).endswith(".py"):
        print(name)
"""


def test_the_archive_has_each_module_of_the_server():
    imported = subprocess.check_output([sys.executable, "-c", IMPORTED], text=True).split()
    files = (name.removesuffix(".py").removesuffix("/__init__") for _, name in _sources())
    assert {*imported} - {each.replace("/", ".") for each in files} == set()
