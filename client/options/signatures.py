"""Finds the parameters of a user's function or class."""

import inspect
import sys
from collections.abc import Callable


def signature_of(
    function: Callable[..., object], *, follow_wrapped: bool = True
) -> inspect.Signature:
    """Do what `inspect.signature` does, but allow undefined names in annotations.

    Since Python 3.14, an annotation may have a name that only type checkers import (PEP 649).
    """
    if sys.version_info >= (3, 14):
        from annotationlib import Format

        return inspect.signature(
            function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF
        )
    return inspect.signature(function, follow_wrapped=follow_wrapped)
