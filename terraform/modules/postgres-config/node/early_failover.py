"""Releases the primary's leader key when both standbys have lost the primary, so that Patroni need not wait for the lease.

Every node runs this watcher. A release is safe at any time, because pre_promote.py fences the old primary before a standby is promoted.
The rules here only avoid needless failovers. docs/internals/decisions/0066-early-failover.md has the argument.
"""

import contextlib
import time

import psycopg2

from cluster_keys import QUIET_SECONDS, RELEASE, Keys, call_etcd, delete, put, read_keys
from node import ADDRESSES, REGION, is_etcd_healthy
from servers import WATCHER, Server, connect, format_verdict, query

# A standby has lost the primary when it has received neither WAL nor a response for QUIET_SECONDS. It releases the key a little later,
# by which time it knows the other standby's verdict. A pause of one second, a retransmission and a round trip take less than this.
RELEASE_SECONDS = 1.7
TICK_SECONDS = 0.02
TICK_SECONDS_MAX = 0.2
KEYS_SECONDS = 1
# The size of every WAL segment is a multiple of this.
SEGMENT_BYTES_MIN = 1 << 20
ADVANCE_WAL = """
    DO $$ BEGIN WHILE pg_current_wal_flush_lsn() - '0/0' <= %s LOOP
        PERFORM pg_logical_emit_message(false, 'meridian', ''), pg_switch_wal();
    END LOOP; END $$
"""


class Watcher:
    def __init__(self, servers: dict[str, Server]) -> None:
        self.servers = servers
        self.keys = Keys([])
        self.keys_read_at = self.ticked_at = self.release_seen_at = time.monotonic()
        self.last_sign: object = None
        self.silent_seconds = 0.0
        self.obstacle: str | None = None
        self.advanced_to = 0

    def tick(self) -> None:
        now = time.monotonic()
        # If this process was paused, it could not have heard the primary, so that time does not count.
        self.silent_seconds += min(now - self.ticked_at, TICK_SECONDS_MAX)
        self.ticked_at = now
        self.unblock_standbys()
        position = self.find_position_of_loss()
        self.servers[REGION].session_name = WATCHER if position is None else format_verdict(position)
        if self.silent_seconds >= RELEASE_SECONDS and (other := self.find_position_of_other_loss()) is not None:
            self.release(max(position, other))
        elif now - self.keys_read_at >= KEYS_SECONDS:
            self.refresh_keys()
            self.end_cool_down()
            self.move_etcd_leader()

    def refresh_keys(self) -> None:
        self.keys, self.keys_read_at = read_keys(is_stale_allowed=True) or Keys([]), time.monotonic()

    def find_position_of_loss(self) -> int | None:
        """Returns this standby's position if it has lost the primary. The position has then not changed for QUIET_SECONDS."""
        own, primary = self.servers[REGION].state(), self.servers.get(self.keys.leader)
        is_watching = own is not None and own.is_standby and primary is not None and primary.region != REGION
        sign = (self.keys.revisions["leader"], own.position, primary.response[0]) if is_watching else None
        if sign is None or sign != self.last_sign:
            self.last_sign, self.silent_seconds, self.obstacle = sign, 0, None
        return own.position if self.silent_seconds >= QUIET_SECONDS else None

    def find_position_of_other_loss(self) -> int | None:
        """The verdict of a frozen watcher counts only until its standby receives more WAL."""
        (region,) = ADDRESSES.keys() - {REGION, self.keys.leader}
        other = self.servers[region].state()
        return other.position if other is not None and format_verdict(other.position) in other.sessions else None

    def release(self, position: int) -> None:
        revision = self.keys.revisions["leader"]
        self.refresh_keys()
        if self.keys.revisions.get("leader") != revision:
            return
        obstacle = self.keys.find_obstacle()
        if obstacle is None and release_leader_key(self.keys, position):
            print(f"both standbys have lost the primary in {self.keys.leader}: released the leader key", flush=True)
            return
        if obstacle not in (None, self.obstacle):
            print(f"both standbys have lost the primary in {self.keys.leader}, but its lease must expire: {obstacle}", flush=True)
        self.obstacle = obstacle
        time.sleep(TICK_SECONDS_MAX)

    def unblock_standbys(self) -> None:
        """Advances a new primary's WAL beyond a standby whose WAL ends with a segment, possibly within a record.

        The new timeline begins before that record, but the standby keeps requesting the next segment. The primary would never reach it,
        because its commits wait for the standby.
        """
        states = [server.state() for server in self.servers.values()] if self.is_primary(REGION) else []
        ends = [state.position for state in states if state and state.is_standby and state.position % SEGMENT_BYTES_MIN == 0]
        if ends and max(ends) > self.advanced_to:
            with contextlib.suppress(psycopg2.Error), contextlib.closing(connect(REGION)) as connection:
                query(connection, ADVANCE_WAL, max(ends))
                self.advanced_to = max(ends)

    def end_cool_down(self) -> None:
        """The record of a release prevents the next one. It stays for two leases, and until the holder of the leader key is a primary."""
        if RELEASE not in self.keys.texts:
            self.release_seen_at = time.monotonic()
        elif time.monotonic() - self.release_seen_at >= 2 * self.keys.ttl() and self.is_primary(self.keys.leader):
            self.keys.change(["leader", RELEASE], [delete(RELEASE)])

    def move_etcd_leader(self) -> None:
        """Keeps etcd's leader out of the primary's region, so that a failover need not wait for etcd's election too."""
        if self.keys.leader != REGION or not all(server.state() for server in self.servers.values()):
            return
        status = call_etcd("maintenance/status", {})
        if status is None or status.get("leader") != status["header"]["member_id"]:
            return
        for member in (call_etcd("cluster/member/list", {}) or {}).get("members", []):
            address = ADDRESSES.get(member.get("name"))
            # etcd drops all writes during a transfer, and one to a member that is down lasts until an election would.
            if member["ID"] == status["leader"] or address is None or not is_etcd_healthy(address):
                continue
            if call_etcd("maintenance/transfer-leadership", {"targetID": member["ID"]}) is not None:
                print(f"moved etcd's leader to {member['name']}, away from the primary", flush=True)
                return

    def is_primary(self, region: str | None) -> bool:
        state = self.servers[region].state() if region in self.servers else None
        return state is not None and not state.is_standby


def release_leader_key(keys: Keys, position: int) -> bool:
    """Changes nothing if the primary's Patroni has written a key since `keys` was read."""
    member = f"members/{keys.leader}"
    # Patroni's election would wait 2 s for a response from this address. If the old leader is alive, it restores the address.
    without_api = {name: value for name, value in keys.value(member).items() if name != "api_url"}
    operations = [put(RELEASE, {"leader": keys.leader, "position": position}), put(member, without_api, ignore_lease=True), delete("leader")]
    return keys.change(["leader", member, "status", "config", "sync", "failover", RELEASE], operations)


if __name__ == "__main__":
    watcher = Watcher({region: Server(region) for region in ADDRESSES})
    while True:
        watcher.tick()
        time.sleep(TICK_SECONDS)
