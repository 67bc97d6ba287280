"""How a broker asks another one. Each caller decides whether it repeats a request.

leaders    which broker to ask: the leader of a partition, or the coordinator of a key
addresses  where this node reaches that broker
brokers    sends the request, and keeps the connections
links      checks which nodes this one can reach, for `minikafka doctor`

Followers fetch over their own connections (`replica/fetcher.py`), and requests to the controller go
to its control port (`raft/peers.py`).

All that a node remembers of another one has an end:

| memory                       | kept in           | ended by                                     |
|------------------------------|-------------------|----------------------------------------------|
| a broker's address           | the metadata      | its next registration                        |
| IP addresses                 | `Resolver`        | the look-up for the next connection          |
| a connection to a broker     | `brokers`         | an error, a timeout, or the broker's restart |
| a failure to reach a leader  | `replica/fetcher` | `replica.fetch.backoff.ms`                   |
| a connection to a voter      | `raft/link`       | an error, a long silence or a new controller |
| a failure to reach a voter   | `raft/link`       | a pause of at most a second                  |
| a voter's last error         | `raft/peers`      | its next response; requests do not heed it   |
| a voter refused to connect   | `raft/peers`      | a response from a controller                 |
"""
