"""Tests of `broker/requests`."""
