"""How a broker asks another one. Each caller decides whether it repeats a request.

leaders    which broker to ask: the leader of a partition, or the coordinator of a key
addresses  where this node reaches that broker
brokers    sends the request, and keeps the connections
links      checks which nodes this one can reach, for `minikafka doctor`

Followers fetch over their own connections (`replica/fetcher.py`), and requests to the controller go
to its control port (`raft/peers.py`).
"""
