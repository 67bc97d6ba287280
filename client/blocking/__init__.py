"""The clients for programs without an event loop: `minikafka.sync`.

sync             the classes, with blocking methods
background_loop  the event loop in which they run
posting          lets a producer's `send` return without waiting for that loop
"""
