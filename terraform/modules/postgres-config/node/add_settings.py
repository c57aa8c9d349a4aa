"""Adds the settings that a cluster of an earlier module lacks. Patroni reads them from its file only when it creates the database.

It changes no value that is set. If Patroni does not respond, the next report tries again.
"""

from node import ADDRESSES, CONFIG, REGION, request

if current := request(ADDRESSES[REGION], "patroni", "/config"):
    if missing := {name: value for name, value in CONFIG["cluster_settings"].items() if name not in current}:
        request(ADDRESSES[REGION], "patroni", "/config", missing, "PATCH")
