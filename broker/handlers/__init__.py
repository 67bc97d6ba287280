"""One module per Kafka API: each validates a request, calls the broker and builds the response.

The modules are named after their API. `shared/` has the parts that several of them use, and
`requests/` the way to them. CONTRIBUTING.md shows how to add an API.
"""
