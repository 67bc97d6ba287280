"""Tests of hosting/."""
