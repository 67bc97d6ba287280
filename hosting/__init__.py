"""What nodes, workers and other servers need to run on a machine, and to report on themselves.

durations     how long repeated operations took
exposition    Prometheus' text format
layout        the voters and directories of a cluster on one machine
log_format    log lines as text or as JSON
printable     escapes control characters in names that clients chose
shell_command builds the commands that messages suggest
interpreter   the variables with which a child process finds the same Python and packages
installation  finds optional packages, and names the command that installs them
system        everything that differs between operating systems
"""
