"""Tests of the parts of the consumer."""
