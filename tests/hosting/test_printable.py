"""Texts from clients, shortened for tables and messages."""

from minikafka.hosting.printable import shortened


def test_a_shortened_text_fits_its_length_and_can_be_encoded():
    assert shortened("abcd", 4) == "abcd"
    assert shortened("abcde", 4) == "abc…"
    assert shortened("a\ud800", 7) == "a\\ud800"
