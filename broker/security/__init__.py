"""Authentication of clients and nodes. Authorization is in `requests/`.

exposure          refuses a start that would let strangers in
entrances         which ports authenticate their peers
listeners         the security of a listener, from the node's options
admission         what a client may do until it is authenticated, and how many may wait
authentication    SASL on one connection
users             the users that SASL accepts, and the check of a password
first_user        stores the user that a node's options name, if there has never been one
keystore          a listener's certificates, and their renewal
x509              the subject and the dates of a certificate
principal_rules   from the subject of a certificate to the name of a user

cluster_secret    the secret with which nodes recognize each other
control_access    whether a peer of the control port is a node
control_security  the same with TLS, SASL or ACLs
node_connector    this node's connections to the secured listeners of other nodes
problems          what is wrong with the security between nodes, for `doctor`

certificates      creates an authority and the certificates of nodes
directory         the files of `--secure`
client_settings   the settings of a client, as the usual clients spell them
"""
