"""What broker and worker share to report on themselves: metrics for Prometheus, and log lines.

durations    how long repeated operations took
exposition   Prometheus' text format
page_server  serves metrics and health checks over HTTP
log_format   log lines as text or as JSON
printable    escapes control characters in names that clients chose
"""
