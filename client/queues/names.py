"""The module from which a `Queue` that version 0.6.0 has pickled loads its names."""

from ...tasks.formats.names import QueueNames

__all__ = ["QueueNames"]
