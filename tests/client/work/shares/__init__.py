"""Tests of `client/work/shares`."""
