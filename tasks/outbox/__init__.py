"""The transactional outbox, apart from any framework. docs/outbox.md describes its behaviour.

    enqueue ──> row in the caller's transaction ──commit──> relay ──> topic of the queue

store     what the relay needs of a table; Django and SQLAlchemy each implement it
relay     sends committed rows, and deletes them
sweeper   the thread in which a worker relays the rows that were left behind
courier   the thread in which a sender relays its own rows
"""
