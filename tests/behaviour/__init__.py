"""How real clients behave when the brokers of the test kit fail, or a program makes a mistake.

`make clients` runs every client against every fault and writes docs/client-behaviour.md.

mistakes         six common mistakes with each Python client, for docs/client-reference.md#defaults
scenarios        the faults, and what a program does meanwhile
programs         starts a small program for each client library
python_clients   the programs for confluent-kafka, aiokafka and kafka-python
kafkajs.js, franz-go/, JavaClient.java    those for other languages

A program writes one record or reads one, with the default settings of its client:

    produce BOOTSTRAP TOPIC                 write `first`, print `ready`, wait for a line on stdin,
                                            write `second`, print the result
    consume BOOTSTRAP TOPIC GROUP WORK_S    read `first` and commit, print `ready`, read `second`,
                                            work for WORK_S seconds, commit, print the result

The result is `ok`, or `error` and the name of the exception or error code.
"""
