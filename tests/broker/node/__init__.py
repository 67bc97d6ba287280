"""Tests of `broker/node`."""
