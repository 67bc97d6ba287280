"""Security: who a client is, and what it may do.

listeners         the security of a listener, from the node's options
keystore          a listener's certificates, and their renewal
x509              the subject and the dates of a certificate
principal_rules   from the subject of a certificate to the name of a user
authentication    SASL on one connection
users             the users that SASL accepts, and the check of a password
node_connector    this node's connections to the secured listeners of other nodes
authorizer        decides whether a principal may perform an operation
acl_command       the `minikafka acl add` command that would allow a denied request
certificates      creates an authority and the certificates of nodes
directory         the files of `--secure`
client_settings   the settings of a client, as the usual clients spell them
problems           what is wrong with the security between nodes, for `doctor`
"""
