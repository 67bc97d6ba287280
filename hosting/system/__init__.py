"""Everything that differs between operating systems. No other package asks for the platform.

Each module offers one set of names. Most take them from the module of the same name in `posix` or
in `windows`. This package imports nothing else of minikafka.

clock          a monotonic clock that tests cannot freeze
files          opens, flushes, locks, renames and deletes files
first_process  does the job of `init` in a container
keepalive      probes idle connections
measurements   the machine's load, and a program's memory and flushes, for the course
names          looks up host names
processes      starts, pauses, limits and ends processes
secret_file    a temporary file for a key
signals        Ctrl-C, and the other requests to stop
sockets        event loops, the options of sockets, and the limit of open descriptors
terminal       the keyboard, standard input and output, and quoting for the shell
threads        whether threads are real ones
"""
