"""The queues of this process, so that the test kit can find one by its name."""

from collections.abc import Callable
from typing import Any, Final
from weakref import WeakValueDictionary

DECLARED: Final = WeakValueDictionary[int, Any]()
"""Each `Queue` that the application has created, by `id`: a subclass may not be hashable."""
FINDERS: Final[set[Callable[[str], list[Any]]]] = set()
"""Each returns the queues with a name in a framework, such as Django, that creates them on use."""
