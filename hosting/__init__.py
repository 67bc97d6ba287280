"""What nodes, workers and other servers need to run on a machine, and to report on themselves.

addresses       addresses as text, and whether they are local
localhost       finds another program that would get the clients of localhost
descriptors     divides the limit of file descriptors between sockets and files
http_server     a small HTTP server, for metrics, the test kit and the Schema Registry
page_server     serves metrics and health checks over HTTP
side_server     runs the web UI or the Schema Registry beside a node
clock           the time of delays and backoff, which a test can advance
real_time       a clock that also runs in tests that freeze the time
callables       tells whether a user's function is async, or a generator
durations       how long repeated operations took
exposition      Prometheus' text format
layout          the voters and directories of a cluster on one machine
failure_report  an exception as text of bounded size, without its frames
log_format      log lines as text or as JSON
log_limit       keeps a repeated problem from filling the log
printable       escapes control characters in names that clients chose, and shortens texts
shell_command   builds the commands that messages suggest
interpreter     the variables with which a child process finds the same Python and packages
inheritance     passes settings on to the children of multiprocessing
installation    finds optional packages, and names the command that installs them
text_files/     reads the files that users write: settings, passwords and certificates
system/         everything that differs between operating systems
"""
