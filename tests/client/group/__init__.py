"""Tests of the membership in a group."""
