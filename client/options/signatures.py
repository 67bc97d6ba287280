"""Finds the parameters of a user's function or class."""

import inspect
from annotationlib import Format
from collections.abc import Callable


def signature_of(
    function: Callable[..., object], *, follow_wrapped: bool = True
) -> inspect.Signature:
    """Do what `inspect.signature` does, but allow undefined names in annotations.

    An annotation may have a name that only type checkers import (PEP 649).
    """
    return inspect.signature(
        function, follow_wrapped=follow_wrapped, annotation_format=Format.FORWARDREF
    )
