"""Tests of `typed_values`."""
