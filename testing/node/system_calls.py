"""The system calls of a node that tests can make fail."""

from typing import Any

from ...broker.log.system_calls import SystemCalls


class ReplaceableCalls(SystemCalls):
    """The calls for files, of which each can be replaced for a while.

    A replacement is an attribute of the object, which hides the function of the class. So a call
    that is not replaced costs nothing more.
    """

    def override(self, name: str, call: Any) -> None:
        """Use `call` from now on."""
        setattr(self, name, call)

    def restore(self, name: str) -> None:
        """Use the function of the operating system again."""
        vars(self).pop(name, None)

    def is_replaced(self, name: str) -> bool:
        """Return whether a call is replaced."""
        return name in vars(self)
