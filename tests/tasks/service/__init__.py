"""Tests of tasks/service/."""
