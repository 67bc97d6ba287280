"""The fault matrix: everyday calls of five clients, made just after one of three nodes has failed.

A *cell* is a call, a client and a victim, which is the role that the failed node has for that call.
Each cell has its own topic, group and transactional id. So one node can have different roles for
different cells, and they can share a cluster and its fault. That is a *round*.

calls            what the clients do before and after the fault, and the right results
cells            the cells, and what became of them
clusters         three nodes of minikafka or of Apache Kafka, and their faults
placement        the topics and groups of the cells, on the nodes that their victims require
programs         one process for each client, and the operations that a call can ask of it
operations       that program: the operations with each library
rounds           runs a round
known_failures   which cells may fail, and why
table            prints the results
"""
