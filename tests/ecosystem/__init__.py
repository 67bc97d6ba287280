"""Flink, Debezium, Spark and Spring Boot work with minikafka while its nodes are killed.

Only `make ecosystem` runs these tests, because their jars take hundreds of megabytes. Each program
has a folder with its `pom.xml`. It copies numbers to a topic, and the test counts the copies.

    java        compiles and runs a program
    copies      writes the numbers, kills the nodes, and counts the copies
"""
