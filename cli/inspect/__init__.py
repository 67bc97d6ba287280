"""The commands that describe and check.

cluster_info      describes a cluster
cluster_warnings  finds its problems, also for doctor
doctor            checks a machine and its brokers
events            shows what the nodes have decided recently
ui                shows a cluster in the browser
api               describes APIs
config            describes options
check             checks a history for lost and reordered records
"""
