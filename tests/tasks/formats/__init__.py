"""Tests of tasks/formats/."""
