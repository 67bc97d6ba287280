"""Tests of hosting/text_files/."""
