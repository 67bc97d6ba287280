"""What consumer groups and share groups have in common.

group    their state machine: members, epochs, sessions, the target assignment
service  their shell
records  their records
"""
