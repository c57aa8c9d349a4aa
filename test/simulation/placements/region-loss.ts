/**
 * Ends the faults of a run with the permanent loss of a region, and plays the operator who gives up its data.
 *
 * 1. Shortly before the loss, the region's PUTs stop reaching the other regions, so that async segments have one copy.
 * 2. The region fails. New consumers start to read every topic, and reads.ts fails if one of them skips an offset.
 * 3. `evacuate` must be refused. `abandon` must list exactly the offsets of which no other bucket has a copy.
 *    If the dry run finds old copies, the operator unpins the topics first, so that the command can restore them.
 * 4. The operator gives another placement to the topics that were pinned there, and the run ends like any other.
 */
import { Effect, Exit } from "effect"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type RewritePlan, spansOf } from "#core/log/features/rewrites/format.ts"
import { INLINE_CONFIG, localSetOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type AbandonResponse } from "#replication/buckets/region-requests.ts"
import { type Run } from "../checkers/references.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { REGIONS } from "../cluster/regions.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { type Simulation } from "../simulation.ts"
import { RETRY_MS_MAX } from "../workload/actor.ts"
import { fetch } from "../workload/fetcher.ts"
import { alterTopic } from "./changer.ts"
import { type LostOffsets, type LostRange } from "#core/log/features/risks/segment-risks.ts"

/** The PUTs of the other regions have ended by then, so the set of lost segments no longer changes. */
const OPERATOR_MS = [10_000, 20_000] as const
const COMMAND_MS_MAX = 120_000
const RETRY_MS = 2_000
/** In this share of the runs, the region returns with its bucket after its data has been given up. */
const RETURN_SHARE = 0.25

export class RegionLoss {
  readonly #simulation: Simulation
  readonly #region: string
  readonly #random: Prng
  /** The input runs of the moves into the region. */
  readonly #moved = new Map<PartitionTruth, ReadonlyArray<Run>>()
  hasHappened = false
  /** The region to which the last refusal has sent the operator. */
  #advisedRegion: string | undefined

  constructor(simulation: Simulation, region: string) {
    this.#simulation = simulation
    this.#region = region
    this.#random = streamOf(simulation.world.seed, "region loss")
  }

  /** Is called when the workload starts. */
  delayCopies(): void {
    const { world, plan } = this.#simulation
    world.after(plan.activeMs - this.#random.magnitude(300, 4_000), undefined, () => this.#cutCopies())
  }

  /** A move can copy the last records while the command runs, so the copies are counted when it drains the region. */
  #evacuatesOnlyCopy(): boolean {
    let hadOnlyCopy: boolean | undefined
    const response = this.#send("evacuate", () => {
      if (this.#simulation.evacuated.out().includes(this.#region)) hadOnlyCopy ??= this.#lostRuns().length > 0
    })
    return response !== undefined && hadOnlyCopy !== false
  }

  #cutCopies(): ReadonlyArray<() => void> {
    const { links, buckets } = this.#simulation.cluster
    const others = buckets.filter(({ region }) => region !== this.#region)
    return others.map(({ name }) => links.cut({ from: { region: this.#region }, to: { place: name } }))
  }

  /** Is called at the moment at which all other faults are healed. */
  run(): void {
    const { world, cluster, placed } = this.#simulation
    const random = this.#random
    this.hasHappened = true
    const heals = [...this.#cutCopies(), cluster.loseRegion(this.#region, random.pick(["refuse", "hang"] as const))]
    this.#startConsumers()
    world.runUntil(world.nowMs + random.between(...OPERATOR_MS))
    if (this.#lostRuns().length > 0 && this.#evacuatesOnlyCopy()) {
      return world.fail("given-up", "a region is evacuated, although it has the only copy of some records")
    }
    const preview = this.#sendUntilDone("abandon-preview")
    const restored = (preview as AbandonResponse | undefined)?.restored ?? []
    for (const { offsetCount } of restored) placed.count("offsets with old copies", offsetCount)
    if (restored.length > 0) this.#unpinTopics()
    const response = this.#sendUntilDone("abandon")
    if (world.failure !== undefined) return
    this.#simulation.truth.isAbandoned = true
    this.#checkListed(preview as AbandonResponse)
    this.#checkListed(response as AbandonResponse)
    if (this.#lostRuns().length > 0) world.fail("given-up", "records without a copy are not given up")
    this.#unpinTopics()
    if (!random.chance(RETURN_SHARE)) return
    placed.count("returns of an abandoned region")
    for (const heal of heals) heal()
  }

  #startConsumers(): void {
    const simulation = this.#simulation
    const region = this.#random.pick(REGIONS.filter((each) => each !== this.#region))
    for (const { name: topic, partitions } of simulation.plan.topics) {
      const actor = simulation.actor("fetcher", region, undefined, 5_000)
      const options = { topic, partitions, maxWaitMs: 2_000, partitionMaxBytes: 100_000, version: 12, startMs: 0 }
      simulation.start(actor, fetch(actor, options))
    }
  }

  /** Returns the response, or undefined if the command has failed. Sometimes the agent is killed during the command. */
  #send(action: string, onEvent?: () => void): unknown {
    const { world, cluster } = this.#simulation
    const advised = cluster.agents.filter(({ region }) => region === this.#advisedRegion)
    const agent = this.#random.pick(advised.length > 0 ? advised : cluster.agents)
    const { process, running } = agent
    if (process === undefined || running === undefined) return undefined
    const fiber = process.fork(running.changeRegion(action, this.#region))
    const isKilled = action === "abandon" && this.#random.chance(0.3)
    const untilMs = world.nowMs + (isKilled ? this.#random.magnitude(100, 30_000) : COMMAND_MS_MAX)
    world.runUntil(untilMs, () => {
      onEvent?.()
      return fiber.pollUnsafe() !== undefined
    })
    const exit = fiber.pollUnsafe()
    if (exit === undefined) agent.kill("reset")()
    else this.#advisedRegion = /Send the command to an agent in ([\w-]+)/.exec(JSON.stringify(exit))?.[1]
    world.trace.add("operator", () => `${action} at ${agent.name}: ${JSON.stringify(exit)}`)
    return exit !== undefined && Exit.isSuccess(exit) ? exit.value : undefined
  }

  #sendUntilDone(action: string): unknown {
    const { world } = this.#simulation
    for (const untilMs = world.nowMs + 3 * COMMAND_MS_MAX; world.failure === undefined;) {
      const response = this.#send(action)
      if (response !== undefined) return response
      if (world.nowMs > untilMs) world.fail("given-up", `${action} does not succeed`)
      world.runUntil(world.nowMs + RETRY_MS)
    }
    return undefined
  }

  /** Returns the live runs whose segment is neither in the log nor in a bucket of another region. */
  #lostRuns() {
    const { truth, cluster } = this.#simulation
    const others = cluster.buckets.filter(({ region }) => region !== this.#region)
    const partitions = [...truth.topics.values()].flatMap((topic) => topic.partitions)
    return partitions.flatMap((partition) => {
      const place = { topicId: partition.topic.topicId, partition: partition.partition }
      return truth.references.runsOf(place).flatMap((run) => {
        if (truth.references.deferredPacks.has(run.segmentId)) return []
        const segment = truth.references.segments.get(run.segmentId)?.effect
        if (segment === undefined || others.some((bucket) => bucket.stored(segmentKey(segment)))) return []
        return [{ partition, place, run, segment }]
      })
    })
  }

  /** From the entry that gives up the data on, readers may skip the lost offsets. */
  applied(effect: LogEffect): void {
    if (effect.kind === "rewrite-stepped" && effect.step.name === "planned") this.#noteMove(effect.step.plan)
    if (effect.kind !== "region-abandoned") return
    const { truth, placed } = this.#simulation
    const { segmentIds, localThroughMs, topics } = effect.abandonment
    for (const { topicId, ranges } of topics) {
      for (const range of ranges) this.#checkNoOldCopy(truth.topics.get(topicId)!.partitions[range.partition]!, range)
    }
    if (segmentIds.length === 0 && localThroughMs < 0) return this.#noteGaps(topics)
    for (const { partition, place, run, segment } of this.#lostRuns()) {
      const isLocal = segment.bucketSet === localSetOf(this.#region)
      if (!isLocal && !partition.topic.placements.periods.some(({ placement }) => placement === "async")) {
        throw new CheckFailed("acknowledged-lost", "a quorum topic has lost records", { partition: partition.name })
      }
      truth.references.giveUp(place, run)
      for (let offset = run.baseOffset; offset < run.nextOffset; offset++) partition.lostOffsets.add(offset)
      placed.count(`${isLocal ? "local" : "async"} offsets given up`, run.nextOffset - run.baseOffset)
    }
  }

  /** Records the offsets that a restore lists as lost, because it found no old copy of them. */
  #noteGaps(topics: ReadonlyArray<LostOffsets>): void {
    for (const { partition, place, run } of this.#lostRuns()) {
      const ranges = topics.find(({ topicId }) => topicId === place.topicId)?.ranges ?? []
      for (const range of ranges.filter((each) => each.partition === place.partition)) {
        const endOffset = Math.min(range.nextOffset, run.nextOffset)
        for (let offset = Math.max(range.baseOffset, run.baseOffset); offset < endOffset; offset++)
          partition.lostOffsets.add(offset)
      }
    }
  }

  /** Fails if another region has a segment from which a move took some of these offsets into the lost region. */
  #checkNoOldCopy(partition: PartitionTruth, range: LostRange): void {
    const { truth, cluster } = this.#simulation
    if (partition.topic.isDeleted || partition.keyed !== undefined) return
    for (const { baseOffset, nextOffset, segmentId } of this.#moved.get(partition) ?? []) {
      const segment = truth.references.segments.get(segmentId)?.effect
      if (segment === undefined || baseOffset < range.baseOffset || nextOffset > range.nextOffset) continue
      if (partition.spans.markers.has(baseOffset)) continue
      if (!cluster.buckets.some((bucket) => bucket.region !== this.#region && bucket.stored(segmentKey(segment))))
        continue
      throw new CheckFailed("given-up", "records with an old copy are given up", {
        partition: partition.name,
        baseOffset
      })
    }
  }

  #noteMove(plan: RewritePlan): void {
    const { truth } = this.#simulation
    if (plan.kind !== "move" || plan.bucketSet !== localSetOf(this.#region)) return
    for (const span of spansOf(plan).values()) {
      const partition = truth.topics.get(span.topicId)!.partitions[span.partition]!
      const isInput = (run: Run): boolean => run.baseOffset < span.nextOffset && span.baseOffset < run.nextOffset
      const others = (this.#moved.get(partition) ?? []).filter((run) => !isInput(run))
      this.#moved.set(partition, [...others, ...truth.references.runsOf(span).filter(isInput)])
    }
  }

  #checkListed({ losses }: AbandonResponse): void {
    const { world, truth } = this.#simulation
    const listed = losses.flatMap(({ topics }) => topics)
    for (const partition of [...truth.topics.values()].flatMap((topic) => topic.partitions)) {
      const ranges = listed
        .filter(({ topicId }) => topicId === partition.topic.topicId)
        .flatMap((topic) => topic.ranges.filter((range) => range.partition === partition.partition))
      const offsets = ranges.flatMap(({ firstOffset, lastOffset }) =>
        Array.from({ length: lastOffset - firstOffset + 1 }, (_, index) => firstOffset + index)
      )
      const [found, expected] = [offsets, [...partition.lostOffsets]].map((each) => recordOffsetsOf(partition, each))
      if (found === expected) continue
      world.fail("given-up", "the listed offsets are not the lost ones", {
        partition: partition.name,
        ranges,
        expected
      })
    }
  }

  #unpinTopics(): void {
    const simulation = this.#simulation
    const { world, truth, cluster } = simulation
    const actor = simulation.actor("admin", cluster.agents[0]!.region)
    const pinned = () => truth.topics.values().find(({ placements }) => placements.region === this.#region)
    const unpin = Effect.gen(function* () {
      for (let topic = pinned(); topic !== undefined; topic = pinned()) {
        const placement = actor.random.pick(["quorum", "async", `local:${cluster.agents[0]!.region}`])
        yield* alterTopic(actor, topic.name, { [PLACEMENT_CONFIG]: placement, [INLINE_CONFIG]: "false" })
        yield* Effect.sleep(RETRY_MS_MAX)
      }
    })
    const fiber = simulation.start(actor, unpin)
    world.runUntil(world.nowMs + COMMAND_MS_MAX, () => fiber.pollUnsafe() !== undefined)
    if (pinned() !== undefined) world.fail("liveness", "a topic of a lost region cannot get another placement")
  }
}

/** Omits transaction markers and deleted records. */
const recordOffsetsOf = ({ spans, logStartOffset }: PartitionTruth, offsets: ReadonlyArray<number>): string =>
  String(offsets.filter((offset) => offset >= logStartOffset && !spans.markers.has(offset)).sort((a, b) => a - b))
