"""Goal: a leader key is released only if nothing is in doubt, and a standby is promoted only when the old primary is fenced.

Method: the scripts run on node "b" in simulated time, with stand-ins for etcd and the servers. The primary is "a".
early-failover.ts tests them with real servers.
"""

import json
import sys
import unittest
from pathlib import Path
from unittest import mock

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).parents[3] / "terraform/modules/postgres-config/node"))
CONFIG = {"scope": "test", "early_failover_seconds": 5, "cluster_settings": {"check_timeline": True}}
sys.modules["node"] = mock.Mock(REGION="b", ADDRESSES={name: name for name in "abc"}, CONFIG=CONFIG)
sys.modules["psycopg2"] = mock.MagicMock(Error=OSError)

import early_failover
import pre_promote
import update_settings
from cluster_keys import PREFIX, RELEASE, Keys, decode, encode
from servers import WATCHER, State, format_verdict

STRICT = {"synchronous_mode": "quorum", "synchronous_mode_strict": True}
HEALTHY = {
    "leader": "a",
    "config": STRICT,
    "sync": {"leader": "a", "sync_standby": "b,c"},
    **{f"members/{name}": {"state": "running", "version": "5.0.0"} for name in "abc"},
}
LOST = State(True, 100, None, [format_verdict(100)])


def make_keys(changes):
    texts = {name: value if isinstance(value, str) else json.dumps(value) for name, value in (HEALTHY | changes).items()}
    return Keys([{"key": encode(PREFIX + name), "value": encode(text), "mod_revision": "1"} for name, text in texts.items()])


def make_server(region, state):
    return mock.Mock(region=region, response=(0, None), state=lambda: state)


def watch(seconds, *, other=LOST, changes={}, step=0.02, on_tick=lambda servers: None):
    """Returns the positions with which the watcher has released the key, after this much silence of the primary."""
    servers = {"a": make_server("a", None), "b": make_server("b", State(True, 90, "a", [])), "c": make_server("c", other)}
    clock = mock.Mock(monotonic=mock.Mock(return_value=0))
    with mock.patch.multiple(early_failover, time=clock, read_keys=lambda **_: make_keys(changes), release_leader_key=mock.DEFAULT) as mocks:
        watcher = early_failover.Watcher(servers)
        watcher.refresh_keys()
        for tick in range(round(seconds / step) + 1):
            clock.monotonic.return_value = tick * step
            on_tick(servers)
            watcher.tick()
        return {call.args[1] for call in mocks["release_leader_key"].call_args_list}


def promote(*, a=None, c=None, position=100, release={"leader": "a", "position": 100}, changes={}, on_pause=lambda *_: None):
    """Returns how often this standby has stopped receiving, and "promoted", "promoted late", "refused" or "waits"."""
    states, pauses, own = {"a": a, "c": c}, [], {"has_source": True, "position": position, "stops": 0}

    def query(_, statement):
        if statement.startswith("ALTER SYSTEM"):
            own.update(has_source=False, stops=own["stops"] + 1)
        if "CASE" in statement:
            return (None if own["has_source"] else own["position"],)
        return (own["has_source"],)

    def sleep(seconds):
        pauses.append(seconds)
        on_pause(len(pauses), own, states)
        if len(pauses) > 10:
            raise TimeoutError

    keys = make_keys(({RELEASE: release} if release else {}) | changes)
    stand_ins = {"Server": lambda region: mock.Mock(region=region, state=lambda: states[region]), "read_keys": lambda: keys, "connect": mock.Mock(), "query": query}
    with mock.patch.multiple(pre_promote, time=mock.Mock(sleep=sleep), **stand_ins):
        try:
            pre_promote.main()
            return own["stops"], "promoted late" if sum(pauses) >= 1.5 else "promoted"
        except (SystemExit, TimeoutError) as end:
            return own["stops"], "refused" if isinstance(end, SystemExit) else "waits"


class Release(unittest.TestCase):
    def test_both_standbys_must_have_lost_the_primary_for_long_enough(self):
        self.assertEqual(watch(1.8), {100})
        self.assertEqual(watch(1.6), set())
        for other in [None, LOST._replace(sessions=[]), LOST._replace(position=101)]:
            self.assertEqual(watch(5, other=other), set(), other)

    def test_a_response_or_new_wal_is_a_sign_of_life(self):
        def respond(servers):
            servers["a"].response = (servers["a"].response[0] + 1, None)

        def receive(servers):
            state = servers["b"].state()
            servers["b"].state = lambda: state._replace(position=state.position + 1)

        for on_tick in [respond, receive]:
            self.assertEqual(watch(5, on_tick=on_tick), set())

    def test_a_pause_of_the_watcher_is_no_silence_of_the_primary(self):
        self.assertEqual(watch(10, step=5), set())

    def test_any_doubt_leaves_the_lease_to_expire(self):
        configs = [{"synchronous_mode": True}, {"synchronous_mode_strict": False}, {"failsafe_mode": True}, {"pause": True}]
        for changes in [
            *({"config": STRICT | each} for each in configs),
            {"failover": {"leader": "a", "member": "b"}},
            {"sync": {"leader": "a", "sync_standby": "b"}},
            {"sync": {"leader": "c", "sync_standby": "a,b"}},
            {"members/d": {"state": "running"}},
            {"members/a": {"state": "restarting"}},
            {RELEASE: {"leader": "c", "position": 1}},
        ]:
            self.assertEqual(watch(2, changes=changes), set(), changes)


class EtcdLeader(unittest.TestCase):
    def test_it_moves_only_to_a_healthy_member(self):
        responses = {
            "maintenance/status": {"leader": "b", "header": {"member_id": "b"}},
            "cluster/member/list": {"members": [{"ID": name, "name": name} for name in "abc"]},
        }
        etcd = mock.Mock(side_effect=lambda path, _: responses.get(path, {}))
        watcher = early_failover.Watcher({name: make_server(name, LOST) for name in "abc"})
        watcher.keys = make_keys({"leader": "b"})
        with mock.patch.multiple(early_failover, call_etcd=etcd, is_etcd_healthy=lambda address: address != "a"):
            watcher.move_etcd_leader()
        self.assertEqual([call.args[1] for call in etcd.call_args_list if "transfer" in call.args[0]], [{"targetID": "c"}])


class Unblocking(unittest.TestCase):
    def test_a_primary_advances_its_wal_once_for_a_standby_at_the_end_of_a_segment(self):
        for is_standby, position, expected in [(False, 3 << 20, [3 << 20]), (False, 100, []), (True, 3 << 20, [])]:
            servers = {"b": make_server("b", State(is_standby, 90, None, [])), "c": make_server("c", State(True, position, None, []))}
            with mock.patch.multiple(early_failover, connect=mock.DEFAULT, query=mock.DEFAULT) as mocks:
                watcher = early_failover.Watcher(servers)
                watcher.unblock_standbys()
                watcher.unblock_standbys()
            self.assertEqual([call.args[2] for call in mocks["query"].call_args_list], expected)


class Promotion(unittest.TestCase):
    def test_without_a_release_nothing_changes(self):
        self.assertEqual(promote(release=None), (0, "promoted"))

    def test_the_successor_of_a_successor_does_not_wait_for_a_server_that_needs_a_rewind(self):
        self.assertEqual(promote(changes={"sync": {"leader": "c", "sync_standby": "b"}}), (0, "promoted"))

    def test_another_server_must_stream_from_this_one(self):
        self.assertEqual(promote(c=State(True, 100, "b", [])), (1, "promoted"))
        self.assertEqual(promote(a=State(True, 100, "b", [])), (1, "promoted"))
        for c in [None, State(True, 100, "a", []), State(True, 100, None, []), State(False, 100, "b", [])]:
            self.assertEqual(promote(c=c), (1, "waits"), c)

    def test_a_server_that_is_ahead_does_not_count(self):
        self.assertEqual(promote(c=State(True, 101, "b", [])), (1, "refused"))
        self.assertEqual(promote(a=State(True, 101, "b", [])), (1, "waits"))

    def test_wal_from_after_the_release_restarts_the_quiet_period(self):
        self.assertEqual(promote(position=101, c=State(True, 100, "b", [])), (1, "promoted late"))

    def test_a_fence_that_patroni_has_undone_is_repeated(self):
        def undo(at, position):
            def on_pause(count, own, states):
                if count == at:
                    own.update(has_source=True, position=position)
                    states["c"] = State(True, position, "b", [])

            return on_pause

        # The fence is undone as it is set up, during the wait for a follower, and during the quiet period.
        self.assertEqual(promote(on_pause=undo(1, 100)), (2, "promoted"))
        self.assertEqual(promote(on_pause=undo(3, 105)), (2, "promoted late"))
        self.assertEqual(promote(position=101, c=State(True, 100, "b", []), on_pause=undo(2, 105)), (2, "promoted late"))


def update(changes={}, leader=State(False, None, None, [])):
    """Returns the keys that the timer has compared and the settings that it has written, or None."""
    keys, watched = make_keys(changes), State(True, 100, "a", [WATCHER])
    keys.change = mock.Mock()
    with mock.patch.multiple(update_settings, read_keys=lambda: keys, read_state=lambda region: leader if region == keys.leader else watched):
        update_settings.main()
    if not keys.change.called:
        return None
    compared, (operation,) = keys.change.call_args.args
    return compared, json.loads(decode(operation["request_put"]["value"]))


class Settings(unittest.TestCase):
    def test_the_timer_adds_what_is_missing_and_keeps_the_rest(self):
        parameters = {"work_mem": "8MB", "meridian.failover_seconds": 5, "meridian.patroni_version": "5.0.0"}
        expected = STRICT | {"check_timeline": True, "postgresql": {"parameters": parameters}}
        self.assertEqual(update({"config": STRICT | {"postgresql": {"parameters": {"work_mem": "8MB"}}}}), (["leader", "config"], expected))
        self.assertIsNone(update({"config": expected | {"check_timeline": False}}))

    def test_the_timer_changes_nothing_during_a_promotion(self):
        for leader in [None, State(True, 100, None, [])]:
            self.assertIsNone(update({"leader": "b", RELEASE: {"leader": "a", "position": 1}}, leader))

    def test_the_oldest_patroni_of_all_members_is_recorded(self):
        for member, expected in [({"version": "4.0.7"}, "4.0.7"), ({"version": "10.0.0"}, "5.0.0"), ({}, None)]:
            _, config = update({"members/c": member})
            self.assertEqual(config["postgresql"]["parameters"].get("meridian.patroni_version"), expected)


unittest.main(buffer=True)
