"""Random mistakes in the code that can lose a job or a record: `make mutants-draw`.

scope      the code to change, and its tests
changes    the small changes that a module allows, each behind a switch
new_lines  the lines whose logic is new since a commit
switch     turns one change on, and notes the changes that would affect a test
trials     runs tests in a fork of pytest, with one change on or none
search     the plugin for pytest that chooses the tests of each mutant, and gives the verdict
__main__   draws the changes, writes them into a copy of the code, and runs pytest there
"""
