"""The command `minikafka`.

main           finds the command for the first argument, and prints errors
failure        exit statuses, and the exceptions for them
command        the event loop, the connection and the options of client commands
permissions    what each command needs, for the error of a missing permission
majority       says why a command waits if most voters are down
pairs          reads the option -c KEY=VALUE
client_config  reads the settings for TLS and SASL from a properties file

node/          runs nodes and clusters
records/       writes and reads records
work/          runs a worker, and manages its dead letters
admin/         manages topics, groups, transactions, users and ACLs
copying/       copies topics and task queues to another cluster, for `topic copy`
inspect/       describes and checks a cluster
log/           reads and repairs the files of a node
container/     starts a node in a container, in place of Apache Kafka's image
demo/          kills nodes under load
lab/           runs the experiments of the tutorials
tutorial       writes and checks the broker that readers of the tutorials build
terminal/      tables, progress, completion and other dealings with a terminal
"""
