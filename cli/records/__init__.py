"""The commands that write and read records.

produce         writes records
consume         reads them
bench           measures throughput and latency
input_lines     the lines of a file or of the standard input
expiry          finds records of a backup that retention would delete at once
record_format   records as text
decoded         records of Schema Registry serializers as JSON
encoded         the schemas with which `produce` writes such records
start_position  parses positions such as `end` and `@2026-01-31`
position_option the same for an option, which needs a time zone
"""
