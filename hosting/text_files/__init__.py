"""Reads the files that users write: settings, passwords and certificates.

text_encoding  turns the bytes of such a file into text
properties     parses the properties files in which clients and nodes have their settings
placeholders   replaces ${file:...} and ${env:...} in such settings
pem            reads certificates and keys
"""
