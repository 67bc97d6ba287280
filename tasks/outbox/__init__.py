"""The transactional outbox, apart from any framework. docs/outbox.md describes its behaviour.

An *outbox* is a table in the application's database. Jobs and *events* (records for any topic) are
inserted there, so they commit together with the application's data. A *relay* then sends the
committed rows to the cluster, and deletes them.

    enqueue ──> row in the caller's transaction ──commit──> relay ──> topic of the queue
    publish ──> row in the same table ────────────commit──> relay ──> any topic, in order

database        the table, and what the relay needs of Django or SQLAlchemy to reach it
connection_thread
                limits each wait for the database, also on a connection that has fallen silent
session_outbox  what a queue needs of its option `outbox`
store           the statements for the jobs of a queue
relay           sends committed jobs, and deletes their rows
courier         the thread in which a sender relays its own jobs
event           an event, and its row
event_store     the statements for events and their lease
lease           elects the one worker that sends events
held_back       the keys and topics whose events the cluster refuses
event_sender    writes events in a transaction of Kafka
event_relay     sends committed events in order, and deletes their rows
backlog         counts the waiting rows, and warns of old ones
reports         logs each problem once a minute
sweeper         the threads in which a worker does all this
service         what a worker runs once for an outbox, however many queues share it
"""
