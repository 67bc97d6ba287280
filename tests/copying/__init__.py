"""Tests of `copying`."""
