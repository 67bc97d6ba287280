"""Tests of `broker/group/share`."""
