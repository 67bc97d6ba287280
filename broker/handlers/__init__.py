"""One module per Kafka API: each validates a request, calls the broker and builds the response.

The modules are named after their API. Besides them:

routes                the table of APIs: one row for each
api                   the columns of that table
dispatcher            the one way into a handler, with hooks before and after it
permissions           what an API requires, and what a session may do
gate                  checks the permissions before a handler runs
limited_access        the decisions for one session, and the log of denials
error_response        the response to a request that fails before its handler
exchange              the request in progress, its session and its response
context               the parts of the broker that handlers use
forwarding            requests that only the active controller can handle
follower_fetch        the Fetch requests of followers
fetch_responses       the parts of a Fetch response that consumers and followers share
produce_shortcut      a fast path for Produce requests that resemble the previous one
produce_transaction   Produce requests that begin a transaction in a partition
shared/               topic lookup, endpoints and config entries for several handlers

CONTRIBUTING.md shows how to add an API.
"""
