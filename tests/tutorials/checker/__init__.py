"""Tests of the checker of chapters 9 and 10."""
