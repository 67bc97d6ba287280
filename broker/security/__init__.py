"""Security: which principal may do what.

acl_table    the ACLs of the cluster, by resource; part of the image
authorizer   decides whether a principal may perform an operation

The users are in the image too.
"""
