"""Windows: files, processes, signals, sockets and the terminal."""
