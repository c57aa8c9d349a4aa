/**
 * Scenarios, and the alerts of terraform/dashboards/rules.yaml that fire in them, as input for `promtool test rules`.
 */
import { rulesFile } from "../../support/dashboards.ts"

interface AlertCase {
  readonly name: string
  /** One value a minute, in promtool's notation. */
  readonly series: Readonly<Record<string, string>>
  /** Maps a minute to all alerts that fire then, each with its labels other than `job`. */
  readonly firing: Readonly<Record<number, readonly string[]>>
}

const east = 'instance="e1",region="east",agent="e1"'
const east2 = 'instance="e2",region="east",agent="e2"'
const west = 'instance="w1",region="west",agent="w1"'

const agent = (labels: string, ready: string, drained: string) => ({
  [`meridian_ready{${labels}}`]: ready,
  [`meridian_region_drained{${labels}}`]: drained
})

const healthyWest = agent(west, "1x1600", "0x1600")
const eastDown = 'MeridianRegionDown{region="east",severity="critical"}'
const warning = (alert: string, labels: string): string => `${alert}{${labels},severity="warning"}`
const critical = (alert: string, labels: string): string => `${alert}{${labels},severity="critical"}`

const analyst = 'instance="a1",region="east",agent="a1"'

const cases: readonly AlertCase[] = [
  {
    name: "a stalled group and a slow one have different alerts, and a group without members has none",
    series: {
      [`meridian_group_lagging_partitions{${east},group="hung",condition="stalled"}`]: "1x40 stale",
      [`meridian_group_lag_seconds{${east},group="hung"}`]: "0+60x40 0x10",
      [`meridian_group_lagging_partitions{${east},group="busy",condition="slow"}`]: "8x50",
      [`meridian_group_lag_seconds{${east},group="busy"}`]: "0+50x50",
      [`meridian_group_lag_seconds{${east},group="abandoned"}`]: "9000+60x50"
    },
    firing: {
      9: [],
      11: [warning("MeridianGroupStalled", 'group="hung"')],
      38: [warning("MeridianGroupStalled", 'group="hung"'), warning("MeridianGroupSlow", 'group="busy"')],
      45: [warning("MeridianGroupSlow", 'group="busy"')]
    }
  },
  {
    name: "an agent group does not keep a region up",
    series: {
      ...agent(east, "1x9 stale", "0x9 stale"),
      ...agent(analyst, "1x20", "0x20"),
      [`meridian_agent_group_info{${analyst},agent_group="analytics",read_only="true"}`]: "1x20"
    },
    firing: { 9: [], 13: [eastDown] }
  },
  {
    name: "a region that vanishes is down for a day",
    series: { ...healthyWest, ...agent(east, "1x9 stale", "0x9 stale") },
    firing: { 9: [], 13: [eastDown], 1400: [eastDown], 1500: [] }
  },
  {
    name: "a region that loses its serving pool pages, although its other agents are ready",
    series: {
      ...agent(east, "1x20", "0x20"),
      [`meridian_role_missing{${east},role="serve"}`]: "0x4 1x15",
      [`meridian_role_missing{${east},role="mirror"}`]: "1x20"
    },
    firing: { 4: [], 10: [critical("MeridianRegionNotServing", 'region="east"')] }
  },
  {
    name: "an agent that is replaced by another is no matter",
    series: { ...agent(east, "1x9 0 stale", "0x10 stale"), ...agent(east2, "_x9 1x60", "_x9 0x60") },
    firing: { 13: [], 60: [] }
  },
  {
    name: "a region that is drained and switched off pages nobody",
    series: { ...healthyWest, ...agent(east, "1x4 0x30 stale", "0x4 1x30 stale") },
    firing: { 30: [], 200: [] }
  },
  {
    name: "a region that was drained earlier pages when it vanishes",
    series: { ...agent(east, "0x9 1x9 stale", "1x9 0x9 stale") },
    firing: { 19: [], 25: [eastDown] }
  },
  {
    name: "a limit that stays nearly used warns once for the region, and a short peak does not",
    series: {
      [`meridian_limit_usage_ratio{${east},limit="agent_thread"}`]: "0.85x30",
      [`meridian_limit_usage_ratio{${east2},limit="agent_thread"}`]: "0.9x30",
      [`meridian_limit_usage_ratio{${west},limit="merge_capacity"}`]: "1x9 0.2x20"
    },
    firing: { 14: [], 16: [warning("MeridianLimitNear", 'region="east",limit="agent_thread"')] }
  },
  {
    name: "worker threads that are lost repeatedly cause a warning, and a single loss does not",
    series: {
      [`meridian_worker_threads_lost_total{${east},priority="foreground"}`]: "0x4 1x4 2x50",
      [`meridian_worker_threads_lost_total{${east},priority="background"}`]: "0x14 1x45",
      [`meridian_worker_threads_lost_total{${west},priority="foreground"}`]: "0x4 1x55"
    },
    firing: { 12: [], 17: [warning("MeridianWorkerThreadsLost", 'region="east",agent="e1"')], 50: [] }
  },
  {
    name: "a drain that was forgotten is told",
    series: agent(east, "0x800", "1x800"),
    firing: { 700: [], 730: [warning("MeridianRegionDrained", 'region="east"')] }
  },
  {
    name: "one agent that is not ready warns, all of a region page",
    series: { ...agent(east, "0x30", "0x30"), ...agent(east2, "1x9 0x20", "0x30") },
    firing: {
      3: [],
      6: [warning("MeridianAgentNotReady", east)],
      13: [warning("MeridianAgentNotReady", east), eastDown]
    }
  },
  {
    name: "an agent that waits for its database has no metrics yet",
    series: { [`target_info{${east},service_name="meridian"}`]: "1x30", ...agent(east, "_x10 1x20", "_x10 0x20") },
    firing: { 6: [warning("MeridianAgentNotStarting", `${east},service_name="meridian"`)], 12: [] }
  },
  {
    name: "segments that fail for a moment page nobody, those that go on failing do",
    series: { [`meridian_segments_failed_total{${east}}`]: "0x4 7x9 7+5x10" },
    firing: { 6: [], 7: [], 8: [], 9: [], 21: [critical("MeridianWritesFailing", 'region="east"')] }
  },
  {
    name: "a database that fails most calls pages",
    series: {
      [`meridian_metadata_calls_total{${east},operation="tail",outcome="ok"}`]: "0+600x10 6000x20",
      [`meridian_metadata_calls_total{${east},operation="tail",outcome="failed"}`]: "0+1x10 10+60x20"
    },
    firing: { 10: [], 20: [critical("MeridianDatabaseFailing", 'region="east"')] }
  },
  {
    name: "overdue database writes page only if they are overdue on all agents",
    series: {
      [`meridian_metadata_write_overdue_seconds{${east}}`]: "0x10 90x10 0x20",
      [`meridian_metadata_write_overdue_seconds{${west}}`]: "90x41"
    },
    firing: { 5: [], 15: ['MeridianDatabaseNotCommitting{severity="critical"}'], 35: [] }
  },
  {
    name: "PostgreSQL without a synchronous standby pages until one agent sees a standby",
    series: {
      [`meridian_metadata_synchronous_standby{${east}}`]: "0x20 1x20",
      [`meridian_metadata_synchronous_standby{${west}}`]: "0x41"
    },
    firing: { 3: [], 15: ['MeridianDatabaseNoStandby{severity="critical"}'], 35: [] }
  },
  {
    name: "a database without the region survival goal pages until one agent reads the goal",
    series: {
      [`meridian_metadata_survives_region_failure{${east}}`]: "0x20 1x20",
      [`meridian_metadata_survives_region_failure{${west}}`]: "0x41"
    },
    firing: { 5: [], 15: ['MeridianDatabaseNotRegionTolerant{severity="critical"}'], 35: [] }
  },
  {
    name: "a transaction warns after 15 minutes, unless only an agent that is cut off sees it as open",
    series: {
      [`meridian_oldest_transaction_age_seconds{${east}}`]: "0+60x20 0x20",
      [`meridian_oldest_transaction_age_seconds{${west}}`]: "0+60x41"
    },
    firing: { 14: [], 17: ['MeridianTransactionOpenTooLong{severity="warning"}'], 25: [] }
  },
  {
    name: "the archive warns if it stays behind, but not if only an agent without the database thinks so",
    series: {
      [`meridian_sequencer_acting{${east},shard="0"}`]: "1x25",
      [`meridian_sequencer_acting{${west},shard="0"}`]: "0x25",
      [`meridian_archive_lag_seconds{${east}}`]: "2 2 70 2x6 2+60x10 1x5",
      [`meridian_archive_lag_seconds{${west}}`]: "2+60x25"
    },
    firing: { 3: [], 8: [], 16: ['MeridianArchiveBehind{severity="warning"}'], 23: [] }
  },
  {
    name: "the archive warns if a base is overdue, but not while one is being written",
    series: { [`meridian_archive_base_lag_seconds{${east}}`]: "0+60x11 0+60x17 0x3" },
    firing: { 11: [], 29: ['MeridianArchiveBaseOverdue{severity="warning"}'], 31: [] }
  },
  {
    name: "erasure warns if its deadline stays missed, but not while a restarted cluster catches up",
    series: {
      [`meridian_erasure_age_seconds{${east}}`]: "90000x9 600x9 90000+60x40 600x3",
      [`meridian_erasure_deadline_seconds{${east}}`]: "86400x70"
    },
    firing: { 9: [], 40: [], 55: ['MeridianErasureOverdue{severity="warning"}'], 63: [] }
  },
  {
    name: "markers page if they stay unpacked, but not after a short delay",
    series: { [`meridian_unpacked_age_seconds{${east}}`]: "2 2 70 2x6 2+60x10 1x5" },
    firing: { 3: [], 5: [], 16: ['MeridianMarkersNotPacked{severity="critical"}'], 23: [] }
  },
  {
    name: "segments page if they stay at risk, but not if only one lagging agent reports them",
    series: {
      [`meridian_at_risk_age_seconds{${east},origin="c"}`]: "1 1 1 1 1 1+60x10 0x5",
      [`meridian_at_risk_age_seconds{${west},origin="c"}`]: "1+60x15 0x5"
    },
    firing: { 4: [], 12: ['MeridianDataAtRisk{origin="c",severity="critical"}'], 19: [] }
  },
  {
    name: "a bucket that is out is told once, and its repair if that lasts",
    series: {
      [`meridian_bucket_healthy{${east},bucket="b"}`]: "0x20 1x80",
      [`meridian_bucket_healthy{${west},bucket="b"}`]: "0x20 1x80",
      [`meridian_repair_waiting{${east},bucket="b"}`]: "9x70 0x30"
    },
    firing: {
      6: [warning("MeridianBucketOut", 'bucket="b"')],
      30: [],
      65: [warning("MeridianRepairBehind", 'bucket="b"')],
      75: []
    }
  },
  {
    name: "a segment without a sound copy pages, a repaired one does not",
    series: {
      [`meridian_repairs_total{${east},bucket="b",outcome="copied"}`]: "0+9x30",
      [`meridian_repairs_total{${east},bucket="b",outcome="no_copy"}`]: "0x10 1x20"
    },
    firing: { 10: [], 18: [critical("MeridianSegmentWithoutCopy", 'bucket="b"')] }
  },
  {
    name: "a mirror warns for as long as its source is unreachable, and not during a leader election",
    series: {
      [`meridian_mirror_lag_seconds{${east},mirror="m"}`]: "0x9 stale _x19 0x10",
      [`meridian_mirror_unknown_lag_partitions{${east},mirror="m"}`]: "0 0 1 0x6 3x19 0x10",
      [`meridian_mirror_troubles{${east},mirror="m"}`]: "0x9 1x19 0x10"
    },
    firing: {
      9: [],
      16: [warning("MeridianMirrorLagUnknown", 'mirror="m"')],
      29: [warning("MeridianMirrorInTrouble", 'mirror="m"'), warning("MeridianMirrorLagUnknown", 'mirror="m"')],
      32: []
    }
  },
  {
    name: "a stopped reverse feed warns with its reason, and again when its lag has grown",
    series: {
      [`meridian_mirror_feed_stopped_partitions{${east},mirror="m",reason="foreign"}`]: "0x4 1x24 0x5",
      [`meridian_mirror_feed_lag_seconds{${east},mirror="m",topic="t"}`]: "0x4 0+60x24 0x5"
    },
    firing: {
      4: [],
      10: [warning("MeridianMirrorFeedStopped", 'mirror="m",reason="foreign"')],
      28: [
        warning("MeridianMirrorFeedBehind", 'mirror="m"'),
        warning("MeridianMirrorFeedStopped", 'mirror="m",reason="foreign"')
      ],
      32: []
    }
  },
  {
    name: "a mirror pages when it loses records, not when another agent reports those of before",
    series: {
      [`meridian_mirror_lost_records{${east},mirror="m"}`]: "5x9 stale",
      [`meridian_mirror_lost_records{${west},mirror="m"}`]: "_x10 5x9 8x10"
    },
    firing: { 15: [], 22: [critical("MeridianMirrorLosesRecords", 'mirror="m"')] }
  }
]

export const alertCaseCount = cases.length

export const alertTests = (): object => ({
  rule_files: [rulesFile],
  evaluation_interval: "1m",
  tests: cases.map(({ name, series, firing }) => ({
    name,
    interval: "1m",
    input_series: Object.entries(series).map(([one, values]) => ({
      series: one.replace("{", '{job="orders",'),
      values
    })),
    promql_expr_test: Object.entries(firing).map(([minute, alerts]) => ({
      expr: 'sum without (alertstate) (ALERTS{alertstate="firing"})',
      eval_time: `${minute}m`,
      exp_samples: alerts.map((alert) => ({
        labels: alert.replace(/^(\w+)\{/, '{alertname="$1",job="orders",'),
        value: 1
      }))
    }))
  }))
})
