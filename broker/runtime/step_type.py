"""The type of long work, for `steps` and for pure modules, which cannot import that one. PURE."""

from collections.abc import Generator

type Steps[T] = Generator[int, None, T]
"""Work that yields the number of entries that it has just handled, and returns a result."""
