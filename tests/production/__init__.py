"""The commands of docs/production.md, on simulated machines, and the logs of an ordinary week."""
