"""Observes the three PostgreSQL servers. Each has its own thread and connection, so a server that hangs delays no other."""

import contextlib
import math
import threading
import time
from typing import NamedTuple

import psycopg2

from node import ADDRESSES, PATHS, PORTS, REGION

POLL_SECONDS = 0.05
RECONNECT_SECONDS = 0.2
# A state that is older than this says nothing about the server.
STALE_SECONDS = 1
# A watcher publishes its verdict in the name of its session on its own server: this word, and a position if it has lost the primary.
WATCHER = "meridian-failover"

POSITION = "(greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()) - '0/0')::bigint"
STATE_QUERY = f"""
    SELECT pg_is_in_recovery(), {POSITION}, (SELECT sender_host FROM pg_stat_wal_receiver),
        CASE WHEN pg_is_in_recovery() THEN ARRAY(
            SELECT application_name FROM pg_stat_activity WHERE usename = current_user AND backend_type = 'client backend'
        ) ELSE '{{}}' END
"""


class State(NamedTuple):
    is_standby: bool
    # The end of the WAL that a standby has, in bytes. It includes every commit that the standby has confirmed.
    position: int | None
    # The address of the server to which a standby's WAL receiver is connected.
    source: str | None
    # The names of the superuser's sessions on a standby.
    sessions: list[str]


def format_verdict(position: int) -> str:
    return f"{WATCHER} lost the primary at {position}"


def connect(region: str) -> psycopg2.extensions.connection:
    """Connects as the superuser. The connection fails if the other machine has not responded for 5 s."""
    remote = {"host": ADDRESSES[region], "sslmode": "verify-ca", "sslrootcert": PATHS["ca"], "sslcert": PATHS["cert"], "sslkey": PATHS["key"]}
    limits = {"connect_timeout": 3, "tcp_user_timeout": 5000, "keepalives_idle": 2, "keepalives_interval": 1}
    target = {"host": PATHS["sockets"]} if region == REGION else remote
    connection = psycopg2.connect(dbname="postgres", user="postgres", port=PORTS["postgres"], **target, **limits)
    connection.autocommit = True
    return connection


def query(connection: psycopg2.extensions.connection, statement: str, *values: object) -> tuple | None:
    with connection.cursor() as cursor:
        cursor.execute(statement, values or None)
        return cursor.fetchone() if cursor.description else None


class Server:
    def __init__(self, region: str) -> None:
        self.region = region
        self.session_name = "meridian-observer"
        self.response: tuple[float, State | None] = (-math.inf, None)
        threading.Thread(target=self.poll, daemon=True).start()

    def state(self) -> State | None:
        """Returns None unless the server has just responded."""
        received_at, state = self.response
        return state if time.monotonic() - received_at < STALE_SECONDS else None

    def poll(self) -> None:
        while True:
            with contextlib.suppress(psycopg2.Error), contextlib.closing(connect(self.region)) as connection:
                while True:
                    state = State(*query(connection, f"SET application_name = %s; {STATE_QUERY}", self.session_name))
                    self.response = (time.monotonic(), state)
                    time.sleep(POLL_SECONDS)
            time.sleep(RECONNECT_SECONDS)
