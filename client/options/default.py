"""Tells an option that a program has left out from one that it has set. PURE."""


class Default(int):
    """The default of an option, which differs by its type from the same value set by the user."""
