"""Sets up Django before a test imports its models."""

from ..django_backend import settings  # noqa: F401
