"""A Schema Registry with Confluent's REST API. It is a client of a Kafka cluster, like any other.

A request goes down this list, and the records that it writes come back up:

process     runs the server beside a node or a cluster
settings    its cluster, certificate and address, and the check that it is closed
server      HTTP, TLS, and the refusal of requests from web pages
access      checks passwords and permissions with the cluster
routes      the REST API: paths, parameters and JSON
rules       what a request changes: new versions, deletions, configs and modes
answers     lets the rules use the results of slow work without waiting for it
parsers     does that work in child processes
formats/    Avro, Protobuf and JSON Schema: parsing, compatibility, and records as JSON
store       keeps the state up to date with the topic, and writes changes
state       subjects, versions and ids, as the records of the topic have made them
records     Confluent's records in the topic `_schemas`
topic       reads that topic, and appends to it if no other registry was faster

schema      a schema and a version as values
errors      Confluent's error codes
decoding    shows the records of serializers as JSON, for `minikafka consume` and the web UI
encoding    writes JSON as such records, for `minikafka produce`
schema_file reads the schema for that from a file
imports     finds the other files that it uses

Left out: contexts, exporters, data contracts with their rules, and encryption.
"""
