"""The way from a request to its handler, and back. CONTRIBUTING.md shows how to add an API.

routes          the table of APIs: one row for each
api             the columns of that table
dispatcher      the one way into a handler, with hooks before and after it
permissions     what an API requires, and what a session may do
gate            checks the permissions before a handler runs
authorizer      decides with the ACLs whether a principal may perform an operation
limited_access  the decisions for one session, and the log of denials
error_response  the response to a request that fails before its handler
exchange        the request in progress, its session and its response
slicing         lets a request with many partitions pause for other clients
context         the parts of the broker that handlers use
coordinators    creates the coordinators and the share leader at their first use
topic_creation  the topics that a broker creates by itself
forwarding      requests that only the active controller can handle
"""
