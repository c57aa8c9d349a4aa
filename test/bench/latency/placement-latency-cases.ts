/** The cases of the benchmark `placement-latency`. Cases with the same setup share a cluster. */
import { EMULATED_PUT_MS } from "#backends/emulation/delayed-bucket.ts"
import { type RegionName } from "../../system/regions/distant-regions.ts"
import { type BenchmarkOptions, selectByName } from "../benchmark.ts"

export interface Setup {
  readonly settings: Readonly<Record<string, number | boolean>>
  /** The time that a bucket needs for a PUT, in addition to the network. */
  readonly putMs: number
}

export interface LatencyCase {
  readonly name: string
  readonly doc: string
  readonly setup: Setup
  readonly configsIn: (region: RegionName) => Readonly<Record<string, string>>
  /** If true, another client writes to a `quorum` topic through the same agent. */
  readonly isBusy?: true
  /** The time between an acknowledgement and the next record. The default is 0. */
  readonly pauseMs?: number
  /** If true, all regions write at once and at random times, so that the sequencer always has an INSERT in flight. */
  readonly isContinuous?: true
  /** If true, the case also measures how long only one region has a segment, with a busy producer in each region. */
  readonly measuresCopyLag?: true
  /** The highest acceptable median in each region. */
  readonly targetMs?: Readonly<Record<RegionName, number>>
  /** The highest acceptable ratio of the p99 to the median's target. */
  readonly p99OverTarget?: number
}

const UNBATCHED = { "flush.interval.ms": 0, "put.budget.per.second": 0 }
const BATCHED = { "flush.interval.ms": 250, "put.budget.per.second": 4 }

const DIRECT: Setup = { settings: { ...UNBATCHED, "put.forwarding.enable": false }, putMs: 0 }
const IDLE: Setup = { settings: UNBATCHED, putMs: 0 }
const SLOW_PUTS: Setup = { settings: BATCHED, putMs: EMULATED_PUT_MS }

/** Without this config, the records of a producer that waits for each of them would go inline. */
export const SEGMENTS_ONLY = { "meridian.inline": "false" }

const QUORUM = { configsIn: () => SEGMENTS_ONLY }
const INLINE = {
  setup: SLOW_PUTS,
  configsIn: () => ({ "meridian.inline": "true" }),
  targetMs: { home: 85, west: 155, eu: 175 },
  p99OverTarget: 1.3
}

export const CASES: ReadonlyArray<LatencyCase> = [
  { name: "quorum-direct", doc: "`quorum` without relayed PUTs", setup: DIRECT, ...QUORUM },
  { name: "quorum-relayed", doc: "`quorum`", setup: IDLE, ...QUORUM, targetMs: { home: 145, west: 155, eu: 175 } },
  {
    name: "async",
    doc: "`async`, and the lag of its copies",
    setup: IDLE,
    configsIn: () => ({ "meridian.placement": "async", ...SEGMENTS_ONLY }),
    measuresCopyLag: true
  },
  {
    name: "local",
    doc: "`local` in the producer's region",
    setup: IDLE,
    configsIn: (region) => ({ "meridian.placement": `local:${region}` })
  },
  {
    name: "quorum-spaced",
    doc: "`quorum` with PUTs of 100 ms, and pauses that are longer than the flush interval",
    setup: SLOW_PUTS,
    ...QUORUM,
    pauseMs: 300
  },
  { name: "inline-quiet", doc: "inline, with buckets that take 100 ms for a PUT", ...INLINE },
  { name: "inline-busy", doc: "the same, while the agent writes 4 segments per second", isBusy: true, ...INLINE },
  { name: "inline-continuous", doc: "inline writes from all regions at once", isContinuous: true, ...INLINE }
]

const SIDES = [{ name: "namespaces" }, { name: "playground" }] as const
export type Side = (typeof SIDES)[number]["name"]

type Selection = Pick<BenchmarkOptions, "cases" | "sides">

export const selectSides = ({ sides = ["namespaces"] }: Selection): ReadonlyArray<Side> =>
  selectByName("side", SIDES, sides).map(({ name }) => name)

/** Returns the selected cases that all selected sides can run. A playground's PUTs always take the same time. */
export const selectCases = (selection: Selection): ReadonlyArray<LatencyCase> =>
  selectByName("case", CASES, selection.cases).filter(
    ({ setup }) => setup.putMs === EMULATED_PUT_MS || !selectSides(selection).includes("playground")
  )
