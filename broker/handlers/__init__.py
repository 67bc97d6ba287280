"""One module per Kafka API: each validates a request, calls the broker and builds the response.

The modules are named after their API. Besides them:

routes                which handler, decoder and encoder serve an API in which version
context               the parts of the broker that handlers use
exchange              the request in progress, and its response
produce_shortcut      a fast path for Produce requests that resemble the previous one
produce_transaction   Produce requests that begin a transaction in a partition
shared/               topic lookup, endpoints and config entries for several handlers

To add an API:

1. Declare its request and response in a module of `protocol/api/`, and add it to `API_MODULES`
   there.
2. Write a module of the same name here, with a function `handle`.
3. In `routes`, add the API to `SERVED_VERSIONS` and `CHAPTERS`, and to `FORWARDED` if only the
   active controller can handle it.
4. Run `python -m tests.test_docs`, which adds the API to the table in docs/protocol.md.
"""
