"""What broker and worker share to measure themselves, and to show the result to Prometheus.

durations    how long repeated operations took
exposition   Prometheus' text format
page_server  serves metrics and health checks over HTTP
"""
