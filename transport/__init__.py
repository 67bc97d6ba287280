"""Connections that send and receive frames, used by broker and client.

framing              splits received bytes into frames, and refuses a frame that is too large
connector            opens every outgoing connection
resolver             finds the addresses of host names, also while the name servers fail
race                 tries several addresses or servers, without waiting for a silent one
login                authenticates a connection with SASL
tls, pem             explain a failed TLS handshake; read certificates and keys
properties           parses the properties files in which clients and nodes have their settings
placeholders         replaces ${file:...} and ${env:...} in such settings
text_encoding        reads text files in the encodings that editors write
tls_server           the server's side of TLS, between a socket and its protocol
errors               the errors of connections
timeouts             a time limit that can be extended while it runs
connection           the client's side: sends requests, and matches the responses to them
control_connection   the same for the control port
send_buffer          sends bytes and parts of files, in order
addresses            addresses as text, and whether they are local
localhost            finds another program that would get the clients of localhost
descriptors          divides the limit of file descriptors between sockets and files
http_server          a small HTTP server, for metrics and the test kit
page_server          serves metrics and health checks over HTTP
side_server          runs the web UI or the Schema Registry beside a node
"""
