"""The checker of chapters 9 and 10, which searches for a failure that breaks a reader's rules.

given        what the reader's functions get as arguments
reader_code  calls these functions, and reports their errors with the reader's line
world        what both simulations share: moves, schedules, and the parts of an exercise
voters       chapter 9: voters that elect a leader and copy its log
replicas     chapter 10: a controller, and the replicas of a partition
search       plays schedules, and shrinks one that fails
story        a failure as text, and as a picture for notebooks
process      runs the search in a child process, and stores the last failure
files        the reader's files, with naive functions or with ours

It needs only the standard library, so the documentation site runs it in the browser.
"""
