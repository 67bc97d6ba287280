"""The lease: for how long a broker may lead its partitions, also when no controller answers.

Each heartbeat that the controller answers renews the lease. But if all nodes are slow, Raft keeps
losing its leader, although replication still works. So the fetches of followers can *extend* a
lease that has run out:

    valid       the controller has answered recently    the broker does everything
    extended    only the followers are still there      it serves clients and followers, but
                                                        deletes no records and decides no repair
    suspended   neither, or the broker is fenced        it leads nothing

Only the controller ends a suspension. Kafka has no lease: its leaders serve until they learn of a
successor.

state          these three states, and the timer between them
rules          how long an extension lasts, what shows a successor, and what rules one out
extension      extends the lease, and ends the extension if there is a successor
confirmation   rules out a successor, before a response that a client cannot undo
"""
