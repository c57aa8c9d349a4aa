"""Updates the settings that Patroni keeps in etcd. Patroni reads them from its file only when it creates the database.

The script adds the settings that a cluster of an earlier module lacks. It also keeps meridian.failover_seconds true:
agents read it for their forecast, so it follows the ttl, and is absent while Patroni is paused and promotes no standby.
It changes no other value that is set, and no change restarts PostgreSQL. If Patroni does not respond, the next report
tries again.
"""

from node import ADDRESSES, CONFIG, REGION, request

FAILOVER = "meridian.failover_seconds"
PATRONI_DEFAULT_TTL = 30

if current := request(ADDRESSES[REGION], "patroni", "/config"):
    changes = {name: value for name, value in CONFIG["cluster_settings"].items() if name not in current}
    seconds = None if current.get("pause") else current.get("ttl", PATRONI_DEFAULT_TTL)
    if current.get("postgresql", {}).get("parameters", {}).get(FAILOVER) != seconds:
        changes["postgresql"] = {"parameters": {FAILOVER: seconds}}
    if changes:
        request(ADDRESSES[REGION], "patroni", "/config", changes, "PATCH")
