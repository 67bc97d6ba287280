"""The options of the clients.

config            their names, defaults and checks
address           finds the cluster, in the arguments or the environment
durations         timedeltas in place of seconds and milliseconds
config_file       reads them from a properties file
security_options  the options for TLS and SASL
security          their connector
signatures        the parameters of a user's function or class
"""
