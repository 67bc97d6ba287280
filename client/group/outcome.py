"""What a producer tells consumers of a transaction that has got their offsets. PURE."""

from dataclasses import dataclass


@dataclass(eq=False, slots=True)
class Outcome:
    """The outcome of one transaction so far; see consume/aborted_input."""

    has_failed: bool = False
    """Whether it is aborted, has to be aborted, or has lost its producer before its end."""
