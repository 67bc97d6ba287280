"""Linux and macOS: clock, files, first_process, processes, signals, sockets and terminal."""
