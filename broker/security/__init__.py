"""Security: which principal may do what.

acl_table    the ACLs of the cluster, by resource; part of the image
authorizer   decides whether a principal may perform an operation
acl_command  the `minikafka acl add` command that would allow a denied request

The users are in the image too.
"""
