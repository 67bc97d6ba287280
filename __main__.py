"""`python -m minikafka` runs the command `minikafka`."""

from .cli.main import main

if __name__ == "__main__":
    main()
