"""Tests of `client/work/dead_letters`."""
