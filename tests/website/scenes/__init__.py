"""Tests of the cluster in the browser."""
