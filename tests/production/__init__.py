"""The commands of docs/production.md, on simulated machines."""
