"""Checks of the broker that readers of the tutorials write, chapter by chapter.

check        checks a file against a chapter; missing.py has the exception that it raises
functions    chapters 1 to 3: imports the file, and calls its functions
one_broker   chapters 4 to 6: topics, Produce and Fetch, with crashes and lost responses
groups       chapter 7: committed offsets, and members that come, go and fail
replication  chapter 8: leaders that fail, and followers that replace them

programs     the file as a process, and connections to it; child.py starts it
records      the requests that write and read records
story        finds the first lost or duplicated record, and tells how it happened
loops        stops an endless loop before it fills the memory
disk         imitates a power failure
fields       names the field of a response that cannot be read
"""
