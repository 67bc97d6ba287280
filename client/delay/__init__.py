"""Delayed jobs, which wait in topics of their own.

steps     where a delayed job waits, and for how long
topic     creates these topics
deleting  deletes them with the topics that their jobs wait for

Workers move the jobs that are due: see work/forwarder.
"""
