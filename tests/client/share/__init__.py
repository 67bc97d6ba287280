"""Tests of the parts of the share consumer."""
