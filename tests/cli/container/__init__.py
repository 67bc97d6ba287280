"""Tests of cli/container/."""
