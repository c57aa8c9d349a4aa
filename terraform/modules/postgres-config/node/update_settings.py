"""Updates the settings that Patroni keeps in etcd. Patroni reads them from its file only when it creates the database.

The script adds the settings that a cluster of an earlier module lacks. It also keeps two settings true that agents read for their status:
meridian.failover_seconds and meridian.patroni_version. It changes no other value that is set, and no change restarts PostgreSQL. If etcd
or the primary does not respond, the next run tries again.

Invariant: the script writes only while the holder of the leader key is a running primary. Patroni applies a change by rewriting
PostgreSQL's configuration, which would undo the fence of pre_promote.py.
"""

import contextlib
import re

import psycopg2

from cluster_keys import Keys, put, read_keys
from node import ADDRESSES, CONFIG
from servers import STATE_QUERY, WATCHER, State, connect, query


def read_state(region: str) -> State | None:
    with contextlib.suppress(psycopg2.Error), contextlib.closing(connect(region)) as connection:
        return State(*query(connection, STATE_QUERY))
    return None


def is_watched(region: str) -> bool:
    return (state := read_state(region)) is not None and WATCHER in state.sessions


def predict_failover_seconds(keys: Keys) -> int | None:
    """A paused Patroni promotes no standby. Without early failover, it waits for the lease."""
    if keys.value("config").get("pause"):
        return None
    is_early = keys.find_obstacle() is None and all(is_watched(region) for region in ADDRESSES if region != keys.leader)
    return CONFIG["early_failover_seconds"] if is_early else keys.ttl()


def find_oldest_patroni(keys: Keys) -> str | None:
    """Returns None if a member does not publish its version."""
    versions = [keys.value(name).get("version", "") for name in keys.texts if name.startswith("members/")]
    return min(versions, key=lambda version: [int(part) for part in re.findall(r"\d+", version)], default="") or None


def main() -> None:
    keys = read_keys()
    if keys is None or keys.leader not in ADDRESSES or not keys.value("config"):
        return
    config = CONFIG["cluster_settings"] | keys.value("config")
    postgresql = config.setdefault("postgresql", {})
    facts = {"meridian.failover_seconds": predict_failover_seconds(keys), "meridian.patroni_version": find_oldest_patroni(keys)}
    postgresql["parameters"] = {name: value for name, value in (postgresql.get("parameters", {}) | facts).items() if value is not None}
    if config != keys.value("config") and (leader := read_state(keys.leader)) is not None and not leader.is_standby:
        keys.change(["leader", "config"], [put("config", config)])


if __name__ == "__main__":
    main()
