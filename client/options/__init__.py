"""The options of the clients.

config            their names, defaults and checks
security_options  the options for TLS and SASL
security          their connector
"""
