"""Tests of tasks/worker/."""
