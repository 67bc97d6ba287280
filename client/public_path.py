"""Shows an object under the path from which programs import its class.

Changing `__module__` would do the same, but `inspect.getsource`, and with it `Producer??` in a
notebook, would then not find the class.
"""

import sys
from collections.abc import Callable


def repr_in(module: str) -> Callable[..., str]:
    """Return a `__repr__` like the default one, for the classes that `module` exports."""

    def show(self: object) -> str:
        kind, exported = type(self), getattr(sys.modules.get(module), "__all__", ())
        is_public = kind.__module__.startswith("minikafka.") and kind.__name__ in exported
        path = module if is_public else kind.__module__
        return f"<{path}.{kind.__qualname__} object at {id(self):#x}>"

    return show
