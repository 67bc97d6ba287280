"""Tests of `broker/config`."""
