"""Starts this node's etcd member. On an empty disk, it first joins the cluster, or creates it.

A member that has lost its disk has forgotten its votes, so it must not return under its old identity. The node removes
its old member and adds a new one. etcd accepts both changes only from a majority.

Invariant: a new cluster is created only if no node has data. Only the founder creates one, and only after every other
node has reported an empty disk. An unreachable node may have data, so two replaced nodes wait for the third, instead
of serving an empty database.
"""

import http.server
import json
import os
import ssl
import threading
import time
from pathlib import Path
from typing import NoReturn

from node import ADDRESSES, CONFIG, PATHS, PORTS, REGION, TIMEOUT_SECONDS, load_tls, request

RETRY_SECONDS = 1
OTHERS = [address for region, address in ADDRESSES.items() if region != REGION]
PEER_URLS = {region: f"https://{address}:{PORTS['etcd_peers']}" for region, address in ADDRESSES.items()}
REGIONS_BY_URL = {url: region for region, url in PEER_URLS.items()}


def main() -> NoReturn:
    if has_etcd_data():
        exec_etcd("existing", list(ADDRESSES))
    is_founder = REGION == CONFIG["founder"]
    if not is_founder:
        serve_disk_state()
    while True:
        if regions := join():
            exec_etcd("existing", regions)
        if is_founder and is_disk_empty() and all(request(each, "empty_disk", "/") == {"empty": True} for each in OTHERS):
            exec_etcd("new", [REGION])
        print("waiting for a majority of etcd's members, or for all nodes to report an empty disk", flush=True)
        time.sleep(RETRY_SECONDS)


def has_etcd_data() -> bool:
    return any(Path(PATHS["etcd"]).glob("member/wal/*.wal"))


def is_disk_empty() -> bool:
    return not has_etcd_data() and not Path(PATHS["postgres"], "PG_VERSION").exists()


def join() -> list[str] | None:
    """Makes this node a new member of the running cluster. Returns the regions of all members."""
    for other in OTHERS:
        if listed := request(other, "etcd", "/v3/cluster/member/list", {}):
            return replace_member(other, listed["members"])
    return None


def replace_member(via: str, members: list[dict]) -> list[str] | None:
    regions = []
    for member in members:
        region = REGIONS_BY_URL.get(member["peerURLs"][0])
        # A member has no name until it has started. A member in no region belongs to a node that has moved.
        is_obsolete = region is None or (region == REGION and "name" in member)
        if not is_obsolete:
            regions.append(region)
        elif not request(via, "etcd", "/v3/cluster/member/remove", {"ID": member["ID"]}):
            return None
    if REGION in regions:
        return regions
    # A cluster with one member can accept two concurrent additions, after which both new members hang at startup. The
    # nodes therefore join in alphabetical order. etcd refuses the second addition until the first node has started.
    if len(regions) == 1 and (first := min(ADDRESSES.keys() - regions)) != REGION:
        print(f"the node in {first} must join the new cluster first", flush=True)
        return None
    is_added = request(via, "etcd", "/v3/cluster/member/add", {"peerURLs": [PEER_URLS[REGION]]})
    return [*regions, REGION] if is_added else None


def exec_etcd(state: str, regions: list[str]) -> NoReturn:
    """etcd ignores both arguments if it has data."""
    cluster = ",".join(f"{region}={PEER_URLS[region]}" for region in regions)
    flags = {**CONFIG["etcd_flags"], "initial-cluster-state": state, "initial-cluster": cluster}
    os.execvp("etcd", ["etcd", *(f"--{name}={value}" for name, value in flags.items())])


class DiskState(http.server.BaseHTTPRequestHandler):
    timeout = TIMEOUT_SECONDS

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"empty": is_disk_empty()}).encode())


def serve_disk_state() -> None:
    """The server stops when this process becomes etcd."""
    server = http.server.HTTPServer((ADDRESSES[REGION], PORTS["empty_disk"]), DiskState)
    tls = load_tls(ssl.Purpose.CLIENT_AUTH)
    server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
    threading.Thread(target=server.serve_forever, daemon=True).start()


main()
