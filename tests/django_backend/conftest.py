"""Sets up Django before a test imports its models."""

from . import settings  # noqa: F401
