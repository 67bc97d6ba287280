"""Tests of `client/lifecycle`."""
