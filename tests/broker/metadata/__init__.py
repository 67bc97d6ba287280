"""Tests of `broker/metadata`."""
