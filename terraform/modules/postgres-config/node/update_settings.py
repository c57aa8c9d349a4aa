"""Updates the settings that Patroni keeps in etcd. Patroni reads them from its file only when it creates the database.

The script adds the settings that a cluster of an earlier module lacks. It also keeps meridian.failover_seconds true, which agents read
for their forecast. It changes no other value that is set, and no change restarts PostgreSQL. If etcd or Patroni does not respond, the
next report tries again.
"""

import contextlib

import psycopg2

from cluster_keys import Keys, read_keys
from node import ADDRESSES, CONFIG, REGION, request
from servers import STATE_QUERY, WATCHER, State, connect, query

FAILOVER = "meridian.failover_seconds"


def is_watched(region: str) -> bool:
    with contextlib.suppress(psycopg2.Error), contextlib.closing(connect(region)) as connection:
        return WATCHER in State(*query(connection, STATE_QUERY)).sessions
    return False


def predict_failover_seconds(keys: Keys) -> int | None:
    """A paused Patroni promotes no standby. Without early failover, it waits for the lease."""
    if keys.value("config").get("pause"):
        return None
    is_early = keys.find_obstacle() is None and all(is_watched(region) for region in ADDRESSES if region != keys.leader)
    return CONFIG["early_failover_seconds"] if is_early else keys.ttl()


if (keys := read_keys()) and (current := keys.value("config")):
    changes = {name: value for name, value in CONFIG["cluster_settings"].items() if name not in current}
    seconds = predict_failover_seconds(keys)
    if current.get("postgresql", {}).get("parameters", {}).get(FAILOVER) != seconds:
        changes["postgresql"] = {"parameters": {FAILOVER: seconds}}
    if changes:
        request(ADDRESSES[REGION], "patroni", "/config", changes, "PATCH")
