"""The ways in which the manuals of SQLAlchemy and Django set up a database.

A case is called KIND-SERVER+DRIVER, or KIND-SERVER+DRIVER-SET_UP.
"""

import os
import threading
import uuid

import sqlalchemy as sa
from psycopg import IsolationLevel

PSYCOPG, PSYCOPG2, ASYNCPG = (f"postgresql+{each}" for each in ("psycopg", "psycopg2", "asyncpg"))
MARIADB, ASYNCMY, MYSQL = "mariadb+pymysql", "mariadb+asyncmy", "mysql+pymysql"
SQLITE, AIOSQLITE = "sqlite", "sqlite+aiosqlite"

PLAIN = [
    *(f"django-{each}" for each in (PSYCOPG, SQLITE, MARIADB)),
    *(f"session-{each}" for each in (PSYCOPG, ASYNCPG, SQLITE, AIOSQLITE, MARIADB)),
    *(f"connection-{each}" for each in (PSYCOPG, ASYNCPG, SQLITE, AIOSQLITE)),
]
_OF_SQLALCHEMY = {
    "plain": [PSYCOPG2, ASYNCMY, MYSQL, "mysql+asyncmy", "pgbouncer+psycopg2"],
    "null_pool": [PSYCOPG, ASYNCMY, SQLITE],
    "static_pool": [PSYCOPG2, MARIADB, SQLITE, AIOSQLITE],
    "thread_pool": [SQLITE],
    "assertion_pool": [PSYCOPG],
    "one_connection": [ASYNCPG, MARIADB],
    "psycopg_pool": [PSYCOPG],
    "creator": [SQLITE],
    "unique_statements": ["pgbouncer+asyncpg"],
    "no_statements": ["pgbouncer+psycopg"],
    "listeners": [PSYCOPG, PSYCOPG2, ASYNCPG, MARIADB, SQLITE],
    "begin_immediate": [SQLITE, AIOSQLITE],
    "serializable": [PSYCOPG, ASYNCPG, MARIADB, MYSQL],
    "repeatable_read": [PSYCOPG2],
    "read_uncommitted": [MARIADB, MYSQL],
    "autocommit": [PSYCOPG, ASYNCPG, MARIADB, SQLITE],
    "binds": [ASYNCPG, SQLITE],
    "tenant": [PSYCOPG, ASYNCPG, MARIADB, MYSQL],
}
_OF_DJANGO = {
    "plain": [MYSQL, "pgbouncer+psycopg"],
    "pool": [PSYCOPG],
    "server_side_binding": [PSYCOPG],
    "serializable": [PSYCOPG],
    "read_uncommitted": [MARIADB, MYSQL],
    "wal": [SQLITE],
    "tenant": [PSYCOPG, MARIADB],
}
OTHERS = [
    f"{kind}-{driver}-{set_up}"
    for kind, table in (("session", _OF_SQLALCHEMY), ("django", _OF_DJANGO))
    for set_up, drivers in table.items()
    for driver in drivers
]
CASES = PLAIN + OTHERS if os.environ.get("MINIKAFKA_SET_UPS") == "all" else PLAIN
"""The cases of a test that names none; `make databases` sets the variable."""

ENGINE_OPTIONS = {
    "null_pool": {"poolclass": sa.NullPool},
    "static_pool": {"poolclass": sa.StaticPool},
    "thread_pool": {"poolclass": sa.SingletonThreadPool},
    "assertion_pool": {"poolclass": sa.AssertionPool},
    "one_connection": {"pool_size": 1, "max_overflow": 0, "pool_pre_ping": True},
    "unique_statements": {
        "poolclass": sa.NullPool,
        "connect_args": {"prepared_statement_name_func": lambda: f"s{uuid.uuid4().hex}"},
    },
    "no_statements": {"connect_args": {"prepare_threshold": None}},
    "begin_immediate": {"connect_args": {"isolation_level": None}},
    "deferred": {"connect_args": {"isolation_level": None}},
    "autocommit_false": {"connect_args": {"autocommit": False}},
    "serializable": {"isolation_level": "SERIALIZABLE"},
    "repeatable_read": {"execution_options": {"isolation_level": "REPEATABLE READ"}},
    "read_uncommitted": {"isolation_level": "READ UNCOMMITTED"},
    "autocommit": {"isolation_level": "AUTOCOMMIT"},
}
DJANGO_OPTIONS = {
    "pool": {"pool": {"min_size": 4}},
    "server_side_binding": {"server_side_binding": True},
    "serializable": {"isolation_level": IsolationLevel.SERIALIZABLE},
    "read_uncommitted": {"isolation_level": "read uncommitted"},
    "wal": {"init_command": "PRAGMA journal_mode=WAL"},
    "deferred": {"transaction_mode": None},
    "exclusive": {"transaction_mode": "exclusive"},
}


def add_listeners(engine: sa.Engine, set_up: str) -> None:
    request = threading.local()
    request.user = 7

    def read_a_table(connection, *_):
        cursor = connection.cursor()
        cursor.execute("SELECT COUNT(*) FROM orders")
        cursor.close()

    if set_up == "listeners":
        sa.event.listen(engine, "connect", read_a_table)
        sa.event.listen(engine, "checkout", read_a_table)
        sa.event.listen(
            engine, "begin", lambda each: each.exec_driver_sql(f"SELECT {request.user}")
        )
    if set_up == "begin_immediate":
        sa.event.listen(engine, "begin", lambda each: each.exec_driver_sql("BEGIN IMMEDIATE"))
    if set_up == "deferred":
        sa.event.listen(engine, "begin", lambda each: each.exec_driver_sql("BEGIN"))
