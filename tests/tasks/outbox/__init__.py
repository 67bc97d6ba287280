"""Tests of the outbox, with the stores of Django and SQLAlchemy."""
