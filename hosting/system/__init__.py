"""Everything that differs between operating systems. No other package asks for the platform.

Each module offers one set of names, and takes them from the module of the same name in `posix` or
in `windows`. This package imports nothing else of minikafka, so every layer may use it.

files      opens, flushes, locks, renames and deletes files
processes  starts, pauses, limits and ends processes
signals    Ctrl-C, and the other requests to stop
sockets    event loops, the options of sockets, and the limit of open descriptors
terminal   the keyboard, standard input and output, and quoting for the shell
"""
