"""Tests of the requests of the admin client."""
