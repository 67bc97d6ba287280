"""A module name that stored pickles use; the code is in `tasks/formats/`.

names  the names of a queue
"""
