"""Tests of `client/blocking`."""
