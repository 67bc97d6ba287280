"""Windows: clock, files, loops, processes, signals, sockets and terminal."""
