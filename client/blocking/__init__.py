"""The clients for programs without an event loop: `minikafka.sync`.

`sync.py` in the root exports the classes, and says how they differ from those for asyncio.

producer         Producer
consumer         Consumer
share_consumer   ShareConsumer
admin            AdminClient
cluster          Cluster, with its topics and partitions
wrappers         converts async methods to the blocking methods of these classes
background_loop  the event loop in which they run
lending          lets a consumer hand out records without waiting for that loop
turn             lets one thread at a time run the deserializers
posting          lets a producer's `send` return without waiting for that loop
record_future    the future that `send` returns

Ctrl-C
------

Python can raise KeyboardInterrupt in a caller's thread when a function begins, when a call returns,
and at each turn of a loop. Any other signal handler runs at the same points. The client must then
remain usable, and skip no record. So only the background loop changes the client's state, and the
code around it follows four rules, which the comments in this package name:

- "One step": a caller passes records to or from the loop in a single operation, which cannot be
  left half done. It adds to a list, or takes from an iterator.
- "No call": between taking something and returning it, or storing it where clean-up finds it, the
  caller makes no call. So it takes a record with `for`, and not with `next`.
- "Undo": if an action needs several steps, the caller undoes or completes it in `except
  BaseException` or `finally`, or leaves it in a state from which it can be repeated.
- "Held locks": a lock that a caller takes may stay held. So the loop never waits for such a lock
  without a limit.
"""
