"""Tests of broker/handlers/shared/."""
