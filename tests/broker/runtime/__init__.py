"""Tests of `broker/runtime`."""
