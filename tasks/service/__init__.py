"""Runs workers as a service, for `minikafka worker` and for Django's `minikafka_worker`.

A command parses its options, imports the application, and calls `starting.serve_queues`.

options        the options that both commands have, and their checks
starting       prepares the process, and makes the workers of queues
serving        runs workers until a signal
logs           sets up logging, unless the application does
metrics        the pages of --metrics
reloading      restarts the command when its source code changes
"""
