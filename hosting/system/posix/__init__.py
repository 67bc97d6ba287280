"""Linux and macOS.

clock, files, first_process, measurements, processes, signals, sockets and terminal.
"""
