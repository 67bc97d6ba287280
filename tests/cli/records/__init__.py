"""Tests of `cli/records`."""
