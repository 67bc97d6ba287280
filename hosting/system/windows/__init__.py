"""Windows.

clock, files, loops, measurements, processes, signals, sockets and terminal.
"""
