"""Linux and macOS: files, processes, signals, sockets and the terminal."""
