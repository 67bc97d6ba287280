"""Tests of `cli/work`."""
