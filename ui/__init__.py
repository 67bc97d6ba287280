"""The web UI: a local web server that shows a Kafka cluster in the browser.

server      the HTTP server: its routes, its answers and errors
process     runs the server beside a node or a cluster
listener    the address of the page, and the token for changes
guard       refuses requests from other websites, and changes without the token
reading     the connections, metadata and offsets that all pages read with
answers     shares an answer among the pages for a short time
health      the nodes, the controller and the problems of the cluster
topics      topics with their partitions and segments
groups      reads groups with their members and positions
configs     the configs of a topic, a node or a group
probes      finds out which brokers respond
picture     the partitions, segments and groups in the picture of the cluster
experiments the topic, the group and the member of that picture's experiment
flow/       the producer and the members of the page Flow
sandbox     creates and deletes the topics and groups of both
group_rows  groups of all types as JSON: members, positions and lag
queues      task queues and groups of workers as JSON, and their purge
changing    creates and empties topics, writes and resends records, changes groups and configs
records     reads records: page by page, or as they arrive
nodes       controls the nodes of a cluster on this machine, and the links between them
metrics     merges the metrics of these nodes into one page
live        events and movements, as they happen
source      pages with the source code behind an event
chapters    the chapters of the tutorials as pages
span        the offsets that a page covers
content     keys and values as text, for people to read
streams     responses that last: Server-Sent Events
static/     the page itself: HTML, scripts and styles, without a build step

The server is a client like any other. So it works with every Kafka cluster, as far as the brokers
support the requests, and it runs in a process of its own.
"""
