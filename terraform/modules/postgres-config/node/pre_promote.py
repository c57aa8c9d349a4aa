"""Fences a primary whose leader key was released early. Patroni runs this script on the winner of its election, before it promotes it.

The old primary may still run, and a standby may have confirmed more of its commits since the election. The script succeeds only when:
- This standby receives no more WAL, and has received none during the next three steps.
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
HAS_SOURCE = "current_setting('primary_conninfo') <> ''"


class Fence:
    """Keeps this standby from receiving WAL. Patroni removes the fence when it next follows a leader, or applies a changed setting."""

    def __init__(self) -> None:
        self.connection = connect(REGION)
        self.position: int | None = None

    def read_position(self) -> int | None:
        """Returns None if this standby can still receive WAL."""
        # Unlike pg_stat_wal_receiver, this view also lists a receiver that is still connecting.
        has_receiver = "EXISTS (SELECT FROM pg_stat_activity WHERE backend_type = 'walreceiver')"
        return query(self.connection, f"SELECT CASE WHEN NOT ({HAS_SOURCE} OR {has_receiver}) THEN {POSITION} END")[0]

    def set_up(self) -> None:
        while (position := self.read_position()) is None:
            if query(self.connection, f"SELECT {HAS_SOURCE}")[0]:
                query(self.connection, "ALTER SYSTEM SET primary_conninfo = ''")
                query(self.connection, "SELECT pg_reload_conf()")
            time.sleep(TICK_SECONDS)
        self.position = position

    def is_intact(self) -> bool:
        return self.read_position() == self.position


def await_follower(others: list[Server], fence: Fence, released: str) -> bool:
    """Returns False if the fence is undone first.

    The old primary may be ahead with commits that it never acknowledged. If the other standby is ahead, it must be promoted instead.
    """
    while True:
        standbys = {server.region: state for server in others if (state := server.state()) is not None and state.is_standby}
        if not fence.is_intact():
            return False
        for region, state in standbys.items():
            if state.position <= fence.position and state.source == ADDRESSES[REGION]:
                return True
            if state.position > fence.position and region != released:
                sys.exit(f"the promotion is refused, because {region} has WAL that this server lacks")
        time.sleep(TICK_SECONDS)


def try_to_fence(others: list[Server], fence: Fence, release: dict) -> bool:
    fence.set_up()
    if not await_follower(others, fence, release["leader"]):
        return False
    if fence.position > release["position"]:
        time.sleep(QUIET_SECONDS)
    return fence.is_intact()


def main() -> None:
    others = [Server(region) for region in ADDRESSES if region != REGION]
    while (keys := read_keys()) is None:
        time.sleep(10 * TICK_SECONDS)
    release = keys.value(RELEASE)
    # Only a promoted server writes the key "sync". If another one has, it has already fenced the old primary.
    if not release or keys.value("sync").get("leader", release["leader"]) != release["leader"]:
        return
    print(f"the primary in {release['leader']} may still run, so the promotion waits until another server follows this one", flush=True)
    fence = Fence()
    while not try_to_fence(others, fence, release):
        print("this server could receive WAL again, so the fence is repeated", flush=True)
    print(f"the primary in {release['leader']} is fenced", flush=True)


if __name__ == "__main__":
    main()
