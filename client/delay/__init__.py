"""Delayed records, which wait in topics of their own.

steps     where a delayed record waits, and for how long
topic     creates these topics
deleting  deletes them with the topics that their records wait for

Workers move the records that are due: see worker/forwarder.
"""
