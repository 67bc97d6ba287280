"""The commands that run nodes and clusters.

serve             runs a node
cluster           runs several nodes
run               runs a command beside a throwaway broker
registry          runs a Schema Registry
certificate       writes the files of --secure for a further node
authority         replaces the authority that signs the certificates
add_voters        gives a cluster with one voter more
mark_restored     prepares a restored data directory for its start
recover_quorum    continues a cluster that has lost most of its voters
stopped_node      opens a data directory for these commands
local_cluster     the ports and the directory of a cluster on this machine
local_node        one node of that cluster, for serve --nodes
serve_advice      the commands that serve suggests
node_options      merges the options of a node from all sources
kafka_properties  reads those of Apache Kafka
secure            the files and options of --secure
secure_option     the option --secure itself
ui_option         --ui of serve and cluster
registry_option   --registry of serve, cluster and run
side_servers      runs both beside a node
cluster_watch     waits until a cluster has recovered
"""
