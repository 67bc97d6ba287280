"""Tests of `client/options`."""
