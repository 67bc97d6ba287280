"""The programs of the container image, which replaces that of Apache Kafka.

start              starts the node with the variables of Apache Kafka's image
health             checks that it responds
volume             chooses a data directory that outlives the container
security           the variables that name files for TLS and SASL
bitnami            the variables and the volume of Bitnami's image
zookeeper          the defaults on which files with ZooKeeper rely
topics             creates the topics of KAFKA_CREATE_TOPICS
kafka_commands     Kafka's command line tools, for health checks and set-up scripts
console_consumer   the one of these tools that has an output format of its own
image/             the scripts that the Containerfile installs, and an example for compose
"""
