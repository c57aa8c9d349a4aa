"""Goal: a database node creates an etcd cluster only if all three disks are empty, and never reuses a lost identity.

Method: start_etcd.py runs until it starts etcd or waits, with stand-ins for the other nodes.
"""

import itertools
import runpy
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

SCRIPT = Path(__file__).parents[3] / "terraform/modules/postgres-config/node/start_etcd.py"
EMPTY, USED, DOWN = {"empty": True}, {"empty": False}, None


def start(region, *, disks=(EMPTY, EMPTY), members=(), unstarted=(), file=None, has_majority=True):
    """Returns the node's requests to change the members, and then "new", "existing" or "wait". The founder is "a"."""
    steps = []
    disk_states = dict(zip((other for other in "abc" if other != region), disks))

    def request(address, service, path, body=None):
        if service == "empty_disk":
            return disk_states[address]
        if path.endswith("list"):
            listed = [{"ID": name, "name": name, "peerURLs": [f"https://{name}:1"]} for name in members]
            listed += [{"ID": name, "peerURLs": [f"https://{name}:1"]} for name in unstarted]
            return {"members": listed} if listed else None
        steps.append(f"remove {body['ID']}" if path.endswith("remove") else "add")
        return {"header": {}} if has_majority else None

    def execute(_, arguments):
        sys.exit(dict(flag.split("=", 1) for flag in arguments[1:])["--initial-cluster-state"])

    with tempfile.TemporaryDirectory() as disk:
        if file:
            Path(disk, file).parent.mkdir(parents=True)
            Path(disk, file).touch()
        node = mock.Mock(
            REGION=region,
            ADDRESSES={name: name for name in "abc"},
            CONFIG={"founder": "a", "etcd_flags": {}},
            PATHS={name: f"{disk}/{name}" for name in ["etcd", "postgres"]},
            PORTS={"etcd_peers": 1, "empty_disk": 2},
            request=request,
        )
        with (
            mock.patch("http.server.HTTPServer"),
            mock.patch.dict(sys.modules, node=node),
            mock.patch("os.execvp", execute),
            mock.patch("time.sleep", side_effect=SystemExit("wait")),
        ):
            try:
                runpy.run_path(str(SCRIPT))
            except SystemExit as end:
                return [*steps, end.code]


class StartEtcd(unittest.TestCase):
    def test_only_the_founder_creates_a_cluster_and_only_from_three_empty_disks(self):
        all_disks = itertools.product([EMPTY, USED, DOWN], repeat=2)
        for case in itertools.product("ab", all_disks, [None, "postgres/PG_VERSION"]):
            region, disks, file = case
            expected = "new" if case == ("a", (EMPTY, EMPTY), None) else "wait"
            self.assertEqual(start(region, disks=disks, file=file), [expected], case)

    def test_the_other_nodes_join_a_new_cluster_one_after_the_other(self):
        self.assertEqual(start("b", members="a"), ["add", "existing"])
        self.assertEqual(start("c", members="a"), ["wait"])
        self.assertEqual(start("c", members="ab"), ["add", "existing"])

    def test_a_node_that_was_added_but_has_not_started_keeps_its_member(self):
        for region in "bc":
            self.assertEqual(start(region, members="a", unstarted=region), ["existing"])

    def test_a_replaced_node_joins_with_a_new_identity(self):
        for region in "ab":
            self.assertEqual(start(region, disks=(DOWN, DOWN), members="abc"), [f"remove {region}", "add", "existing"])

    def test_a_moved_node_removes_its_predecessor_first(self):
        self.assertEqual(start("c", members="abx"), ["remove x", "add", "existing"])

    def test_a_replaced_node_waits_for_a_majority(self):
        self.assertEqual(start("a", disks=(EMPTY, DOWN), members="abc", has_majority=False), ["remove a", "wait"])

    def test_a_restarted_node_changes_no_member(self):
        self.assertEqual(start("a", members="abc", file="etcd/member/wal/0.wal"), ["existing"])


unittest.main(buffer=True)
