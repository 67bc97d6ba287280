"""Tests of client/queues."""
