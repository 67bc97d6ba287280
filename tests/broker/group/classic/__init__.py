"""Tests of `broker/group/classic`."""
