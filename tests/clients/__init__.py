"""One adapter for each client library, so that a test is written once for all of them."""
