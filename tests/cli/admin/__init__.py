"""Tests of `cli/admin`."""
