"""The command `minikafka`.

main               finds the command for the first argument, and prints errors
failure            exit statuses, and the exceptions for them
usage              messages for wrong usage

serve              runs a node; node_options merges its options from all sources, and
                   kafka_properties reads those of Apache Kafka
secure             the files and options of --secure; secure_option is the option itself
certificate        writes these files for a further node
cluster            runs several nodes
run                runs a command beside a throwaway broker
produce, consume   write and read records; input_lines, text_encoding and record_format convert them
worker             calls a function for each record; handler_import finds the function, and
                   worker_metrics serves the statistics
topic              manages topics, with topic_reassign and topic_copy
group              manages consumer groups and share groups
dead_letters       lists, shows and resends the dead letters of a worker
transaction        lists transactions, and aborts those that hang
user               manages users and their passwords
acl                manages ACLs; acl_options turns its options into ACLs
cluster_info       describes a cluster; cluster_warnings finds its problems, also for doctor
events             shows what the nodes have decided recently
ui                 shows a cluster in the browser; ui_option is --ui of serve and cluster
api, config        describe APIs and options
doctor             checks a machine and its brokers
check              checks a history for lost and reordered records
bench              measures throughput and latency
container/         starts a node in a container, in place of Apache Kafka's image
log/               reads and repairs the files of a node
recover_quorum     continues a cluster that has lost most of its voters
demo/              kills nodes under load
lab/               runs the experiments of the tutorials
tutorial           writes and checks the broker that readers of the tutorials build

command            the event loop, the connection and the options of client commands
client_config      reads the settings for TLS and SASL from a properties file
completion         completes the names of topics, groups and transactional ids in a shell
option_changes     -c and --delete-config, for topics and groups
table              output as a table or as JSON
printable          escapes control characters in names that clients chose
progress_reporter  progress of long commands
start_position     positions such as `end` and `@2026-01-31`
in_flight          records whose acknowledgement is pending
cluster_watch      waits until a cluster has recovered
"""
