"""The functions that suites run in a process of their own, with `process.child`.

They import only the library that is measured: memory is among the figures, and the process may have
an older minikafka.
"""
