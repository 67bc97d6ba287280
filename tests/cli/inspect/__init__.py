"""Tests of `cli/inspect`."""
