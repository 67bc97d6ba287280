"""Start the container of the expression in the argument, print its address, and wait for EOF."""

import sys


def stay_on_this_machine(event: str, arguments: tuple) -> None:
    """Let the library reach only the test's engine, never a real one or another host."""
    if event == "socket.connect" and arguments[1][0] != "127.0.0.1":
        raise PermissionError(f"connection to {arguments[1]}")
    if event == "socket.getaddrinfo" and arguments[0] != "127.0.0.1":
        raise PermissionError(f"look-up of {arguments[0]}")


if __name__ == "__main__":
    sys.addaudithook(stay_on_this_machine)
    from testcontainers.community.kafka import KafkaContainer

    with eval(sys.argv[1], {"KafkaContainer": KafkaContainer}) as kafka:  # noqa: S307
        print(kafka.get_bootstrap_server(), flush=True)
        sys.stdin.read()
