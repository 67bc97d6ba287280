"""Connections that send and receive frames, used by broker and client.

framing              splits received bytes into frames, and refuses a frame that is too large
connector            opens every outgoing connection
resolver             finds the addresses of host names, also while the name servers fail
race                 tries several addresses or servers, without waiting for a silent one
login                authenticates a connection with SASL
tls                  explains a failed TLS handshake
tls_server           the server's side of TLS, between a socket and its protocol
errors               the errors of connections
timeouts             a time limit that can be extended while it runs
connection           the client's side: sends requests, and matches the responses to them
control_connection   the same for the control port
send_buffer          sends bytes and parts of files, in order

Five classes keep outgoing connections, all opened by `Connector`. They are separate because their
rules for failures differ. The first two are in `client/network`, and the others in `broker/raft`,
`broker/peers` and `broker/replica`.

                Channel             ControlLink     Link              Brokers       LeaderFetcher
    from        a client            a client        a node            a broker      a follower
    to          a broker            a control port  a control port    a broker      a leader
    one per     broker, lane        node            voter, purpose    broker, API   leader
    in flight   many                one             one               many          one
    handshake   request timeout     2 s, plus time  at least 2 s      1 to 5 s per  5 s per
                per round trip      for the login   per round trip    round trip    round trip
    identity    KIP-1242, lenient   cluster id      WhoVotes          KIP-1242      KIP-1242
    a timeout   closes it           closes it       closes it after   closes it     closes it
                                                    2 silent seconds
    reconnects  after 0.1 to 1 s    once per call   after up to 1 s   on demand     after a pause
    when idle   suspect after 1 s,  replaced        replaced          kept          never idle
                probed after 2 s    after 5 s       after 30 s

`Network` probes an idle Channel only before a request that cannot be repeated. A control port
closes a connection after 60 idle seconds, which is also when TCP keepalive begins on all sockets.
"""
