"""Tests of client/queue_admin."""
