"""Tests of requests between brokers."""
