"""Tests of the decisions of a repair."""
