"""Tests of `client/work/partitions`."""
