"""Tests of `client/delay`."""
