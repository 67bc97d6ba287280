"""Tests that pass on Linux, macOS and Windows alike."""
