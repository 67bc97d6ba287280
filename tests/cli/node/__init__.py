"""Tests of `cli/node`."""
