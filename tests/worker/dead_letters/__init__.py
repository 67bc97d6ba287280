"""Tests of `worker/dead_letters`."""
