"""The records of a worker in a share group.

source      fetches and acknowledges them
in_flight   how many records to take, and which to give up
backlog     finds the records that retention has deleted
group       sets the configs of the share group
"""
