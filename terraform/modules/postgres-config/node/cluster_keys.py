"""Patroni's keys in etcd, and the one key that early failover adds to them."""

import base64
import json

from node import ADDRESSES, CONFIG, REGION, request

PREFIX = f"/service/{CONFIG['scope']}/"
# This key records a release: the former leader, and a position that the WAL had reached at least QUIET_SECONDS earlier.
RELEASE = "early-failover"
# A new primary commits nothing until this long after the start of the last write that the old one has confirmed. Agents rely on it.
QUIET_SECONDS = 1.5
PATRONI_DEFAULT_TTL = 30


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def decode(text: str) -> str:
    return base64.b64decode(text).decode()


def call_etcd(path: str, body: dict) -> dict | None:
    return request(ADDRESSES[REGION], "etcd", f"/v3/{path}", body)


def put(name: str, value: dict, **options: bool) -> dict:
    return {"request_put": {"key": encode(PREFIX + name), "value": encode(json.dumps(value)), **options}}


def delete(name: str) -> dict:
    return {"request_delete_range": {"key": encode(PREFIX + name)}}


class Keys:
    """The keys at one revision of etcd."""

    def __init__(self, pairs: list[dict]) -> None:
        named = {decode(pair["key"]).removeprefix(PREFIX): pair for pair in pairs}
        self.texts = {name: decode(pair.get("value", "")) for name, pair in named.items()}
        self.revisions = {name: pair["mod_revision"] for name, pair in named.items()}
        self.leader = self.texts.get("leader")

    def value(self, name: str) -> dict:
        return json.loads(self.texts.get(name) or "{}")

    def ttl(self) -> int:
        return int(self.value("config").get("ttl", PATRONI_DEFAULT_TTL))

    def change(self, unchanged: list[str], operations: list[dict]) -> bool:
        """Applies the operations in one transaction, unless a key in `unchanged` was written, created or deleted since this revision."""
        compare = [{"key": encode(PREFIX + name), "target": "MOD", "mod_revision": self.revisions.get(name, 0)} for name in unchanged]
        return (call_etcd("kv/txn", {"compare": compare, "success": operations}) or {}).get("succeeded", False)

    def find_obstacle(self) -> str | None:
        """Returns the reason for which the leader key must not be released early, if there is one."""
        config, sync = self.value("config"), self.value("sync")
        members = {name.removeprefix("members/") for name in self.texts if name.startswith("members/")}
        voters = {sync.get("leader"), *(sync.get("sync_standby") or "").split(",")}
        if config.get("synchronous_mode") != "quorum" or config.get("synchronous_mode_strict") is not True or config.get("failsafe_mode"):
            return "Patroni does not use strict quorum commit without failsafe_mode"
        if config.get("pause") or self.value("failover"):
            return "Patroni is paused, or an operator has requested a failover or a switchover"
        if members != ADDRESSES.keys() or voters != members or sync.get("leader") != self.leader:
            return "the primary and its two standbys do not form Patroni's quorum"
        if self.value(f"members/{self.leader}").get("state") != "running":
            return "Patroni is stopping or starting the primary"
        return "the last early failover is too recent" if RELEASE in self.texts else None


def read_keys(is_stale_allowed: bool = False) -> Keys | None:
    """A stale read asks only this node's member, so it takes no round trip. `Keys.change` detects that it was stale."""
    # "0" is the character after "/".
    found = call_etcd("kv/range", {"key": encode(PREFIX), "range_end": encode(PREFIX[:-1] + "0"), "serializable": is_stale_allowed})
    return None if found is None else Keys(found.get("kvs", []))
