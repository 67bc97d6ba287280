"""Tests of cli/lab/."""
