"""Tests of `broker/group/consumer`."""
