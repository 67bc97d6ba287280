"""Tests of `worker/partitions`."""
