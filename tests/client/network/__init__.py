"""Tests of connections, metadata and retries."""
