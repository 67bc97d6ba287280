"""Tests of `worker/shares`."""
