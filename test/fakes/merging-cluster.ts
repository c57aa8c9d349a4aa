/**
 * Runs the real planners and leaders of merges and moves on one log state and an in-memory database. Segments exist
 * only as commits, and workers only report sizes. The caller runs each step, so no test waits for anything.
 */
import { Effect } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { type Command } from "#core/log/format/command.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { type PlannedOutput, type RewritePlan, type WrittenOutput } from "#core/log/features/rewrites/format.ts"
import { createLogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { type OpenRewrite } from "#core/log/features/rewrites/rewrites.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { MiB } from "#core/model/byte-units.ts"
import { bucketSetOfTopic, localSetOf, PLACEMENT_CONFIG, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type AgentRecord, type MetadataStore } from "#core/ports/metadata-store.ts"
import { blockOffsetsOf } from "#core/segment/segment-builder.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { makeMergeKind } from "#replication/rewrite/merge/merge-kind.ts"
import { type MergeSettings } from "#replication/rewrite/merge/merge-sizes.ts"
import { makeMoveKind } from "#replication/rewrite/move/move-kind.ts"
import { type RewriteContext } from "#replication/rewrite/rewrite-context.ts"
import { makeLeader } from "#replication/rewrite/rewrite-leader.ts"
import { makePlanner } from "#replication/rewrite/rewrite-planning.ts"
import { makeTools } from "#replication/rewrite/rewrite-tools.ts"
import { DEFAULT_PROFILE, memberOf } from "../samples/profiles.ts"
import { streamOf } from "../simulation/engine/prng.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  createTopicOf,
  genesisAt,
  NOW_MS,
  runOf,
  settle
} from "../unit/log/log-builders.ts"

export const REGIONS = ["east", "west", "north"] as const
export const MERGE_DELAY_MS = 60_000

/** Each region has one bucket, which has the region's name. */
const BUCKET_SETS = new Map(
  [
    { name: QUORUM_SET, buckets: REGIONS, writes: 2, failureDomain: "region" },
    ...REGIONS.map((region) => ({ name: localSetOf(region), buckets: [region], writes: 1, failureDomain: "region" }))
  ].map((set) => [set.name, set])
)

export interface MergingOptions extends Partial<MergeSettings> {
  /** The number of partitions of each topic. Topic names and topic ids have opposite orders. */
  readonly topics: ReadonlyArray<number>
  readonly agentsPerRegion?: number
  readonly configs?: ReadonlyArray<readonly [string, string]>
}

export class MergingCluster {
  readonly state = createLogState(0)
  readonly store: MetadataStore["Service"]
  readonly members: ReadonlyArray<AgentRecord>
  readonly agents
  /** Every plan that the log has accepted, with the agent that made it. */
  readonly planned: Array<{ readonly planId: string; readonly plan: RewritePlan; readonly by: AgentRecord }> = []
  /** The bucket set for subsequent writes. By default, each topic is written to the set of its placement. */
  bucketSet: string | undefined = undefined
  /** The regions whose bucket accepts neither reads nor writes. */
  readonly down = new Set<string>()
  pageReads = 0
  nowMs = NOW_MS
  #segments = 0
  readonly #random = streamOf(1, "plan ids")

  static readonly start = (options: MergingOptions) =>
    Effect.map(makeMemoryMetadata, (store) => new MergingCluster(store, options))

  constructor(store: MetadataStore["Service"], options: MergingOptions) {
    const { topics, agentsPerRegion = 1, configs = [] } = options
    this.store = { ...store, readIndexPages: (ranges) => (this.pageReads++, store.readIndexPages(ranges)) }
    this.members = REGIONS.flatMap((region, index) =>
      Array.from({ length: agentsPerRegion }, (_, n) => memberOf(100 * index + n, region, DEFAULT_PROFILE.roles))
    )
    const { name, session, region } = this.members[0]!
    applyEffects(this.state, genesisAt())
    applyEffects(this.state, [{ kind: "epoch-begun", holder: { name, session, region } }], { epoch: 1 })
    this.submit({ kind: "raise-format", level: FORMAT_LEVEL })
    for (const [index, partitions] of topics.entries()) {
      this.submit({ ...createTopicOf(`t${999 - index}`, index + 1, partitions), configs })
    }
    const settings = { mergeDelayMs: MERGE_DELAY_MS, rewriteMemoryBytes: 64 * MiB, rewriteBytesPerSecond: 64 * MiB }
    this.agents = this.members.map((self) => this.#agentOf(self, { ...settings, ...options }))
  }

  get partitions() {
    return this.state.storedTopics().flatMap((topic) => topic.partitions)
  }

  submit(command: Command) {
    const [result] = settle(this.state, [command], this.nowMs)
    if (command.kind === "rewrite" && (result as { result: string }).result === "done") {
      for (const { planners } of this.agents) for (const planner of planners) planner.applied(command.step)
    }
    return result as never
  }

  place(topic: TopicState, placement: string): void {
    const [before, after] = [topic.configs, new Map(topic.configs).set(PLACEMENT_CONFIG, placement)].map(sortedConfigs)
    this.submit({ kind: "configure", resource: { type: "topic", name: topic.topicId }, before, after })
  }

  /** Loads the partition's live runs from its index pages. */
  readonly runsOf = (partition: PartitionState) =>
    Effect.map(
      this.agents[0]!.context.tools.loadStoredRuns([
        { partition, fromOffset: partition.logStartOffset, toOffset: partition.residentOffset }
      ]),
      ([stored]) => stored!.map(({ run }) => run)
    )

  /**
   * Commits segments that have one run of every partition, `perEntry` in each entry, and moves the runs to index pages.
   */
  readonly write = Effect.fnUntraced(function* (
    this: MergingCluster,
    segments: number,
    runBytes: number,
    perEntry = 1
  ) {
    const commits: Array<Command> = []
    const bySet = Map.groupBy(this.partitions, ({ topic }) => this.bucketSet ?? bucketSetOfTopic(topic.configs))
    for (let count = 1; count <= segments; count++) {
      for (const [bucketSet, partitions] of bySet) commits.push(this.#commitOf(partitions, runBytes, bucketSet))
      if (count % perEntry === 0 || count === segments) settle(this.state, commits.splice(0), this.nowMs)
    }
    const { store, state } = this
    const options = { homeRegion: REGIONS[0], maxMs: 0, checkpointEntries: Infinity }
    const submit = (command: Command) => Effect.sync(() => this.submit(command))
    const flusher = makeIndexFlusher({ store, state: () => state, submit, shard: 0, options })
    while (state.residentRuns > 0) yield* flusher.runOnce
  })

  #commitOf(partitions: ReadonlyArray<PartitionState>, byteLength: number, bucketSet: string): Command {
    const runs = partitions.map(({ topic: { topicId }, partition }, index) =>
      runOf([batchOf()], { topicId, partition, byteLength, byteOffset: SEGMENT_HEADER_BYTES + index * byteLength })
    )
    const sizes = { segmentBytes: 1_000 + runs.length * byteLength, blockOffsets: blockOffsetsOf(runs) }
    return commitOf(++this.#segments, runs, { ...sizes, createdAtMs: this.nowMs, bucketSet })
  }

  readonly plan = () =>
    Effect.forEach(
      this.agents.flatMap(({ planners }) => planners),
      ({ plan }) => plan,
      { discard: true }
    )

  /** Reports the outputs of these plans from all regions, and lets the leaders swap in every finished plan. */
  readonly finish = Effect.fnUntraced(function* (this: MergingCluster, open = this.state.rewrites.open) {
    for (const rewrite of open) this.report(rewrite)
    for (let count = -1; count !== this.state.rewrites.open.length;) {
      count = this.state.rewrites.open.length
      for (const { leader } of this.agents) yield* leader.advance
    }
  })

  /** Plans and finishes rewrites until no more are due. */
  readonly mergeAll = Effect.fnUntraced(function* (this: MergingCluster) {
    for (yield* this.plan(); this.state.rewrites.open.length > 0; yield* this.plan()) yield* this.finish()
  })

  report({ planId, plan }: OpenRewrite): void {
    if (plan.joined !== undefined) return
    const outputs = plan.outputs.map((output) => writtenOf(output, plan.createdAtMs))
    for (const bucket of BUCKET_SETS.get(plan.bucketSet)!.buckets) {
      this.submit({ kind: "rewrite", step: { name: "written", planId, bucket, outputs } })
    }
  }

  #agentOf(self: AgentRecord, settings: MergeSettings) {
    const submit = (command: Command) =>
      Effect.sync(() => {
        const outcome: { result: string } = this.submit(command)
        if (command.kind === "rewrite" && command.step.name === "planned" && outcome.result === "done") {
          this.planned.push({ ...command.step, by: self })
        }
        return outcome
      })
    const log = { state: this.state, submit, ownBarrier: Effect.void, nowMs: () => this.nowMs }
    const cache = { load: () => Effect.fail({ reason: "Missing", message: "no page holds the offset" }) }
    const quorum = {
      isWritable: (bucketSet: string) => {
        const { buckets, writes } = BUCKET_SETS.get(bucketSet)!
        return buckets.filter((name) => !this.down.has(name)).length >= writes
      },
      mayGet: (name: string) => !this.down.has(name),
      buckets: () => REGIONS.map((name) => ({ name }))
    }
    const shared = { log, store: this.store, bucketSets: BUCKET_SETS, quorum }
    const tools = makeTools(shared as never, cache as never)
    const context = {
      ...shared,
      tools,
      buckets: new Map(REGIONS.map((name) => [name, { name, region: name, zone: name }])),
      directory: { self, members: () => this.members },
      namePrefixes: [],
      counters: { plans: { merge: { swapped: 0, dropped: 0 }, move: { swapped: 0, dropped: 0 } } },
      kinds: { merge: makeMergeKind(tools, settings), move: makeMoveKind(tools) }
    } as unknown as RewriteContext
    const uuid = () => Array.from({ length: 32 }, () => this.#random.whole(0, 15).toString(16)).join("")
    const planners = (["merge", "move"] as const).flatMap((kind) =>
      [QUORUM_SET, localSetOf(self.region)].map((set) => makePlanner(context, kind, { uuid } as never, set))
    )
    return { context, planners, leader: makeLeader(context) }
  }
}

/** Returns what a worker would report for an output whose runs keep their sizes. */
export const writtenOf = ({ pieces }: PlannedOutput, timeMs: number): WrittenOutput => {
  let byteOffset = SEGMENT_HEADER_BYTES
  const runs = pieces.map(({ inputBytes: byteLength }) => {
    byteOffset += byteLength
    return { byteOffset: byteOffset - byteLength, byteLength, crc: 0xdeadbeef, maxTimestampMs: timeMs }
  })
  const segmentBytes = byteOffset + 64 * (runs.length + 1)
  return { segmentBytes, appendTimeMs: timeMs, blockOffsets: blockOffsetsOf(runs), runs }
}
