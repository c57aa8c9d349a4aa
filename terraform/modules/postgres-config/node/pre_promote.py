"""Fences a primary whose leader key was released early. Patroni runs this script on the winner of its election, before it promotes it.

The old primary may still run, and a standby may have confirmed more of its commits since the election. The script succeeds only when:
- This standby receives no more WAL.
- Another server streams from this one, so its Patroni has seen the new leader and will not point it back.
- That server has no WAL which this one lacks.
- QUIET_SECONDS have passed since the start of the last write that the old primary can have confirmed.

If the script fails, Patroni gives up the leader key, and another standby can win. It has no time limit of its own: see settings/node.yaml.
"""

import sys
import time

from cluster_keys import QUIET_SECONDS, RELEASE, read_keys
from node import ADDRESSES, REGION
from servers import POSITION, Server, connect, query

TICK_SECONDS = 0.01


def stop_receiving() -> int:
    """Returns this standby's final position. Patroni leaves the setting alone during a promotion, and removes it when it next follows a leader."""
    connection = connect(REGION)
    query(connection, "ALTER SYSTEM SET primary_conninfo = ''")
    query(connection, "SELECT pg_reload_conf()")
    # Unlike pg_stat_wal_receiver, this view also lists a receiver that is still connecting.
    is_receiving = "current_setting('primary_conninfo') <> '' OR EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')"
    while query(connection, f"SELECT {is_receiving}")[0]:
        time.sleep(TICK_SECONDS)
    return query(connection, f"SELECT {POSITION}")[0]


def await_follower(others: list[Server], position: int, released: str) -> None:
    """The old primary may be ahead with commits that it never acknowledged. If the other standby is ahead, it must be promoted instead."""
    while True:
        for server in others:
            state = server.state()
            if state is None or not state.is_standby:
                continue
            if state.position <= position and state.source == ADDRESSES[REGION]:
                return
            if state.position > position and server.region != released:
                sys.exit(f"the promotion is refused, because {server.region} has WAL that this server lacks")
        time.sleep(TICK_SECONDS)


def main() -> None:
    others = [Server(region) for region in ADDRESSES if region != REGION]
    while (keys := read_keys()) is None:
        time.sleep(10 * TICK_SECONDS)
    release = keys.value(RELEASE)
    # Only a promoted server writes the key "sync". If another one has, it has already fenced the old primary.
    if not release or keys.value("sync").get("leader", release["leader"]) != release["leader"]:
        return
    print(f"the primary in {release['leader']} may still run, so the promotion waits until another server follows this one", flush=True)
    position = stop_receiving()
    await_follower(others, position, release["leader"])
    if position > release["position"]:
        time.sleep(QUIET_SECONDS)
    print(f"the primary in {release['leader']} is fenced", flush=True)


if __name__ == "__main__":
    main()
