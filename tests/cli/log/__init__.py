"""Tests of cli/log/."""
