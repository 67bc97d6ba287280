"""The ports of a node. `security/` decides who may connect to them.

server              the port for clients: accepts connections, and limits them
connection          one client connection: requests in, responses out in the same order
secure_connection   a connection with TLS or SASL, within the limits of `security/admission`
flow                when a connection is read, and when its requests run
timeouts            when a connection is idle or stuck
scheduler           the turns of all connections, and the end of an event
control_port        the port for other nodes, and for clients that inspect the node
"""
