/**
 * Restores lost runs from their old copies (restorable-runs.ts). The command writes the output of a move plan itself,
 * and the rewrite leaders seal and swap that plan like any other (docs/internals/decisions/0031). A generation grows without
 * holes, so the plans also rewrite the runs between the restorable ones.
 *
 * Invariants:
 * - Records are written only to the bucket set of their topic's placement, and keep their offsets.
 * - An offset becomes a gap only after the log has recorded it as abandoned.
 */
import { Effect, Semaphore } from "effect"
import { type CommandRefused, invalid, unavailable } from "#core/server/cluster-commands.ts"
import { gapBatchOf } from "#core/fetch/gap-runs.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { outputIdOf, type RewritePlan, type RewriteStep, sharePartition } from "#core/log/features/rewrites/format.ts"
import { generationAt } from "#core/log/state/generations.ts"
import { type PartitionState, type RunRef, type TopicState } from "#core/log/state/log-state.ts"
import { bucketSetOfTopic, isForeignTopic, pinnedRegionOf, PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { drainedRegions } from "#regions/drained-regions.ts"
import { mirrorFileHint, topicsText } from "#regions/pinned-topics.ts"
import { membersOf } from "../quorum/expected-buckets.ts"
import { putOrReplace } from "../copies/any-copy.ts"
import { batchesFrom } from "../rewrite/compaction/cleaner/rewrite-batch.ts"
import { rewriteLimits } from "../rewrite/limits.ts"
import { type BuiltOutput, OutputBuilder } from "../rewrite/output-builder.ts"
import { type StoredRun, unfit } from "../rewrite/rewrite-kind.ts"
import { loadStoredRuns, pieceOf } from "../rewrite/stored-runs.ts"
import { bucketLimits } from "./limits.ts"
import { abandonmentOfGaps } from "./lost-offsets.ts"
import { type BucketAccess } from "./remaining-copies.ts"
import { countLiveOffsets, findOldCopies, gapsOf, type Loss, readBatches, type Restorable } from "./restorable-runs.ts"
import { examineOpenPlans, findSavingPlans, savingRefusal } from "./saving-plans.ts"
import { type OffsetRange } from "#core/log/format/partition.ts"

export interface RestoreParts extends BucketAccess {
  readonly log: Pick<CommitLog["Service"], "state" | "submit" | "barrier" | "nowMs" | "databaseMs">
  readonly store: Pick<MetadataStore["Service"], "readIndexPages" | "missingCopies">
  readonly directory: Pick<PeerDirectory["Service"], "self">
  readonly entropy: Entropy["Service"]
}

interface Restore extends RestoreParts {
  readonly loss: Loss
  readonly partition: PartitionState
  /** The ids of the plans that the restores of all partitions have open. */
  readonly ownPlanIds: Set<string>
  /** Has a permit for each partition that is being restored. */
  readonly turns: Semaphore.Semaphore
  /** The number of offsets that were read from intact old copies, by the base offset of their lost run. */
  readonly counts: Map<number, number>
}

export interface RestoredOffsets {
  /** The topic's name. */
  readonly name: string
  readonly offsetCount: number
}

type Restoring<A = void> = Effect.fn.Return<A, CommandRefused>

/** Returns what it has restored in each partition. That is less than predicted if an old copy is damaged. */
export const restoreRuns = Effect.fnUntraced(function* (
  parts: RestoreParts,
  loss: Loss,
  restorable: Restorable
): Restoring<ReadonlyArray<RestoredOffsets>> {
  const topics = new Set(restorable.keys().map(({ topic }) => topic))
  const byRegion = Map.groupBy(topics, ({ configs }) => pinnedRegionOf(configs))
  const hasBuckets = (region: string): boolean => loss.buckets.some((bucket) => bucket.region === region)
  const refuse = (region: string, fix: string) => {
    const names = topicsText(byRegion.get(region)!.map(({ name }) => name))
    return invalid(
      `old copies can restore lost records of these topics, which are pinned to ${region}: ${names}. ${fix}`
    )
  }
  if (byRegion.has(loss.region) && !hasBuckets(loss.region)) {
    const hint = mirrorFileHint(byRegion.get(loss.region)!)
    return yield* refuse(loss.region, `Change their ${PLACEMENT_CONFIG}${hint}, and run the command again`)
  }
  // Only the agents of a region handle the records that are pinned to it.
  const isForeign = (topic: TopicState): boolean => isForeignTopic(topic, parts.directory.self.region)
  const turns = yield* Semaphore.make(bucketLimits.restoredPartitionsAtOnce)
  const ownPlanIds = new Set<string>()
  const restored = yield* Effect.forEach(
    [...restorable].filter(([{ topic }]) => !isForeign(topic)),
    ([partition, { gaps }]) =>
      restorePartition({ ...parts, loss, ownPlanIds, partition, turns, counts: new Map() }, [...gaps.keys()]),
    { concurrency: bucketLimits.restoredPartitionsAtOnce }
  )
  const foreign = [...byRegion].find(([, [topic]]) => isForeign(topic!))?.[0]
  return foreign === undefined ? restored : yield* refuse(foreign, `Send the command to an agent in ${foreign}`)
})

/** Rewrites the runs that start at these ascending offsets into the next higher generation. */
const restorePartition = Effect.fnUntraced(function* (
  restore: Restore,
  offsets: ReadonlyArray<number>
): Restoring<RestoredOffsets> {
  const { partition, counts } = restore
  for (const [generation, own] of Map.groupBy(offsets, (offset) => generationAt(partition, offset).generation)) {
    for (let failures = 0; ;) {
      const lastOffset = Math.max(own.at(-1)!, partition.logStartOffset)
      const span = generationAt(partition, lastOffset)
      if (span.generation !== generation) break
      const baseOffset = Math.max(span.baseOffset, partition.logStartOffset)
      yield* rewriteFirstRuns(restore, generation + 1, { baseOffset, nextOffset: lastOffset + 1 })
      failures = generationAt(partition, baseOffset).generation === generation ? failures + 1 : 0
      if (failures >= bucketLimits.abandonAttemptsMax) return yield* cannotRestore(restore, "the log refused its plans")
      if (failures > 0) yield* Effect.sleep(bucketLimits.abandonRetryMs)
    }
  }
  return { name: partition.topic.name, offsetCount: counts.values().reduce((sum, count) => sum + count, 0) }
})

const cannotRestore = ({ partition: { topic, partition } }: Restore, why: string): CommandRefused =>
  unavailable(`${topic.name}/${partition} could not be restored from its old copies (${why}): try again`)

/** A retry cannot succeed while the set needs the buckets of another region that is evacuated. */
const tooFewBuckets = (restore: Restore, bucketSet: string): CommandRefused => {
  const { log, loss, buckets, bucketSets } = restore
  const leaving = bucketSets.get(bucketSet)?.leaving ?? []
  const drained = drainedRegions(log.state)
  const region = buckets.find(
    (bucket) => leaving.includes(bucket.name) && bucket.region !== loss.region && drained.has(bucket.region)
  )?.region
  if (region === undefined) return cannotRestore(restore, `${bucketSet} has too few buckets`)
  return invalid(
    `old copies can restore lost records, but the bucket set ${bucketSet} has too few buckets while ${region} is ` +
      `evacuated: run \`meridian region restore ${region}\` first`
  )
}

/** Rewrites the start of the range with one plan. It rewrites nothing if the log refuses a step. */
const rewriteFirstRuns = Effect.fnUntraced(function* (
  restore: Restore,
  generation: number,
  range: OffsetRange
): Restoring {
  const { log, entropy, partition, loss } = restore
  const { rewrittenRanges } = partition
  const stored = yield* loadFirstRuns(restore, range)
  const output = { segmentId: outputIdOf(entropy.uuid()), pieces: [pieceOf(partition, generation, stored)] }
  const bucketSet = bucketSetOfTopic(partition.topic.configs)
  // Without parameters, compaction treats the restored records as dirty.
  const plan: RewritePlan = { kind: "move", createdAtMs: log.nowMs(), bucketSet, parameters: [], outputs: [output] }
  const builder = new OutputBuilder(plan, output)
  const gaps: Array<OffsetRange> = []
  for (const { run } of stored) gaps.push(...(yield* addRun(restore, builder, run)))
  builder.endPiece()
  const built = builder.seal(Math.max(...stored.map(({ run }) => run.segment.appendTimeMs)))
  if (bucketSetOfTopic(partition.topic.configs) !== bucketSet) return
  const set = restore.bucketSets.get(bucketSet)
  const buckets = loss.buckets.filter(({ name }) => set !== undefined && membersOf(set).includes(name))
  if (set === undefined || buckets.length < set.writes) return yield* tooFewBuckets(restore, bucketSet)
  const key = segmentKey({ ...plan, ...output })
  yield* Effect.forEach(buckets, (bucket) => putOrReplace(bucket, key, built.chunks), {
    concurrency: "unbounded"
  }).pipe(
    Effect.timeout(bucketLimits.restoreStepMs),
    Effect.mapError(({ message }) => cannotRestore(restore, message))
  )
  // Recording a gap drops the open plans of all partitions, so no other restore may have one.
  const permits = gaps.length > 0 ? bucketLimits.restoredPartitionsAtOnce : 1
  yield* restore.turns.withPermits(permits)(swapIn(restore, { plan, built, buckets, gaps, rewrittenRanges }))
})

const loadFirstRuns = Effect.fnUntraced(function* (
  restore: Restore,
  { baseOffset: fromOffset, nextOffset: toOffset }: OffsetRange
): Restoring<ReadonlyArray<StoredRun>> {
  const { store, partition } = restore
  const why = `the index page of offset ${fromOffset} is unreadable`
  const wanted = { partition, fromOffset, toOffset, bytesMax: rewriteLimits.mergeRunBytes }
  const source = { store, loadPage: () => unfit(why) }
  const [stored = []] = yield* Effect.mapError(loadStoredRuns(source, [wanted]), unavailable)
  return stored.length > 0 ? stored : yield* cannotRestore(restore, why)
})

/** Adds what is left of the run to the output, and returns the offsets that it loses. */
const addRun = Effect.fnUntraced(function* (
  restore: Restore,
  builder: OutputBuilder,
  run: RunRef
): Restoring<ReadonlyArray<OffsetRange>> {
  const { loss, partition } = restore
  const source = { ...restore, state: restore.log.state }
  if (source.state.abandoned.has(run.segment)) {
    builder.add(gapBatchOf(run))
    return []
  }
  if (!loss.isLost(run.segment)) {
    const batches = yield* readBatches(source, loss, run)
    if (batches === undefined) return yield* cannotRestore(restore, `no bucket has ${segmentKey(run.segment)}`)
    builder.add(batches)
    return []
  }
  const batchesByRun = new Map<RunRef, Buffer>()
  const copies = yield* findOldCopies(source, loss, partition, run, batchesByRun)
  let nextOffset = run.baseOffset
  for (const copy of copies) {
    if (copy.baseOffset > nextOffset) builder.add(gapBatchOf({ nextOffset: copy.baseOffset }))
    const batches = batchesByRun.get(copy.run)!.subarray(copy.fromByte, copy.toByte)
    builder.add(copy.baseOffset < run.baseOffset ? batchesFrom(batches, run.baseOffset) : batches)
    nextOffset = copy.nextOffset
  }
  if (nextOffset !== run.nextOffset) builder.add(gapBatchOf(run))
  restore.counts.set(run.baseOffset, countLiveOffsets(partition, copies))
  return gapsOf(run, copies)
})

/** A plan whose output is in the buckets. */
interface WrittenPlan extends Pick<PartitionState, "rewrittenRanges"> {
  readonly plan: RewritePlan
  readonly built: BuiltOutput
  readonly buckets: ReadonlyArray<Bucket>
  readonly gaps: ReadonlyArray<OffsetRange>
}

/** Submits the plan, and waits until it is swapped or dropped. */
const swapIn = Effect.fnUntraced(function* (
  restore: Restore,
  { plan, built, buckets, gaps, rewrittenRanges }: WrittenPlan
): Restoring {
  const { log, partition } = restore
  yield* refuseWithSavingPlans(restore)
  // A swap since the inputs were read may have saved their records, and has changed their byte positions.
  const isCurrent = (): boolean => partition.rewrittenRanges === rewrittenRanges
  if (!isCurrent() || !(yield* recordGaps(restore, gaps)) || !isCurrent()) return
  const planId = restore.entropy.uuid()
  restore.ownPlanIds.add(planId)
  // Other plans for the partition would wait for the lost segments until they expire.
  const others = log.state.rewrites.open.filter((other) => sharePartition(other.plan, plan))
  // The steps are submitted together, so that no worker starts to write the output too.
  const steps: ReadonlyArray<RewriteStep> = [
    ...others.map((other) => ({ name: "dropped", planId: other.planId }) as const),
    { name: "planned", planId, plan },
    ...buckets.map(({ name }) => ({ name: "written", planId, bucket: name, outputs: [built.written] }) as const)
  ]
  yield* Effect.forEach(steps, (step) => log.submit({ kind: "rewrite", step }), { concurrency: "unbounded" }).pipe(
    Effect.andThen(log.barrier),
    Effect.mapError(unavailable)
  )
  const isOpen = (): boolean => log.state.rewrites.open.some((each) => each.planId === planId)
  for (let waitedMs = 0; isOpen(); waitedMs += bucketLimits.restorePollMs) {
    if (waitedMs >= bucketLimits.restoreStepMs) return yield* cannotRestore(restore, "no agent has completed its plan")
    yield* Effect.sleep(bucketLimits.restorePollMs)
  }
  restore.ownPlanIds.delete(planId)
})

/** Another plan may have saved lost records since the command checked that. */
const refuseWithSavingPlans = Effect.fnUntraced(function* (restore: Restore): Restoring {
  const { log, store, loss, ownPlanIds } = restore
  yield* examineOpenPlans({ store, state: log.state }, loss)
  const others = log.state.rewrites.open.filter(({ planId }) => !ownPlanIds.has(planId))
  if (findSavingPlans(restore, others, loss).length > 0) return yield* savingRefusal()
})

/** Records an abandonment that lists the gaps, but no segment. Returns false if the log refuses it. */
const recordGaps = Effect.fnUntraced(function* (
  { log, loss, partition }: Restore,
  gaps: ReadonlyArray<OffsetRange>
): Restoring<boolean> {
  const { abandoned, seq: seenSeq } = log.state
  const unrecorded = gaps.flatMap(({ nextOffset, ...gap }) => {
    // An earlier attempt may have recorded the gap.
    const baseOffset = abandoned.skipGaps(partition, Math.max(gap.baseOffset, partition.logStartOffset))
    return baseOffset < nextOffset ? [{ partition, baseOffset, nextOffset }] : []
  })
  if (unrecorded.length === 0) return true
  const facts = { region: loss.region, abandonedAtMs: log.databaseMs(), isJoined: false }
  const abandonment = abandonmentOfGaps(unrecorded, facts)
  const command = { kind: "abandon-region", seenSeq, seenCount: abandoned.all.length, abandonment } as const
  return (yield* Effect.mapError(log.submit(command), unavailable)).result === "abandoned"
})
