"""Tests of cli/copying/."""
