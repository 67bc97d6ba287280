"""Delayed jobs, which wait in topics of their own.

steps      where a delayed job waits, and for how long
topic      creates these topics
forwarder  moves the jobs that are due to their topics; part of a worker
retry_now  asks the forwarders to make retries due at once
"""
