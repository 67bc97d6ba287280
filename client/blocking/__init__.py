"""The clients for programs without an event loop: `minikafka.sync`.

sync             exports the classes, and says how they differ from those for asyncio
producer         Producer
consumer         Consumer
share_consumer   ShareConsumer
admin            AdminClient and DeadLetterTopic
cluster          Cluster, with its topics and partitions
wrappers         converts async methods to the blocking methods of these classes
background_loop  the event loop in which they run
lending          lets a consumer hand out records without waiting for that loop
turn             lets one thread at a time run the deserializers
posting          lets a producer's `send` return without waiting for that loop
record_future    the future that `send` returns
"""
