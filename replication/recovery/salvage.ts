/**
 * Submits each segment and inline commit that the log lacks once, in the order of their creation. The sequencer's ordinary
 * rules decide, so the salvage knows nothing about producers, transactions or mirrors.
 *
 * Invariants:
 * - Every batch of a segment that can be read is in the log, is in a refused object (refused-keys.ts), or stays in a
 *   skipped segment (skipped-ranges.ts).
 * - A segment that one salvage has left out is not submitted by a later one, which would put it behind newer records.
 * - A refused batch is copied before the entry that refuses it is appended, so the salvage can be stopped at any moment.
 * - Records of a local set are submitted only for a topic that is pinned there. Agents would move them out otherwise.
 * - Memory does not grow with the number of segments.
 */
import { Clock, Effect } from "effect"
import { batchCountOf } from "#core/log/features/segments/format.ts"
import { type BatchResult } from "#core/log/format/batch-result.ts"
import { logLimits } from "#core/log/limits.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { assert } from "#core/model/assert.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { bucketSetOfTopic, isLocalSet } from "#core/model/topic-placement.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { REFUSED, type SegmentBatch, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { isMirroredId, isPackId } from "#core/segment/segment-id.ts"
import { hasQuorum } from "#regions/topology/topology.ts"
import { batchesOf, type FoundCommit, isProduced, withTransactions } from "./found-commit.ts"
import { InlineCommits, isDecided } from "./inline-commits.ts"
import { recoveryLimits } from "./limits.ts"
import { createMissingPartitions } from "./recovered-topics.ts"
import { type Refusal, refusedKeyOf } from "./refused-keys.ts"
import { type SalvageError, type SalvageParts } from "./salvage-parts.ts"
import { NEXT_PRODUCER_ID, SALVAGED } from "./salvage-times.ts"
import { makeDurable, openSegments, type ReadSegment } from "./segment-loader.ts"
import { noteSkipped } from "./skipped-ranges.ts"
import { committableRange, isUnknown, type StoredSegment } from "./unknown-segments.ts"

type Salvaging<A = void> = Effect.fn.Return<A, SalvageError>

export const salvage = Effect.fnUntraced(function* (parts: SalvageParts): Salvaging {
  const { store, state, recovery, buckets, ledger, nowMs, isDryRun } = parts
  const { fromMs } = committableRange(state)
  if (!isDryRun) yield* noteSkipped(store, state.shard, { fromMs, untilMs: nowMs + recoveryLimits.clockSkewMs })
  const salvaged = state.configsOf(SALVAGED)
  // A resumed salvage searches again. A time in the future comes from a wrong clock.
  const earlier = [...salvaged].filter(
    ([loss, ms]) => Number(loss) < parts.loss && fromMs < Number(ms) && Number(ms) <= nowMs
  )
  const range = { fromMs: Math.max(fromMs, ...earlier.map(([, ms]) => Number(ms))), untilMs: Infinity }
  const isOfProducers = ({ address }: StoredSegment): boolean => {
    if (isPackId(address.segmentId) || !isUnknown(state, address)) return false
    if (isMirroredId(address.segmentId)) ledger.mirroredSegments += 1
    return !isMirroredId(address.segmentId)
  }
  const nextSegment = yield* openSegments(buckets, range, isOfProducers)
  const nextPack = yield* openSegments(buckets, range, ({ address }) => isPackId(address.segmentId))
  const inline = new InlineCommits(parts, nextPack)
  const entry: Array<FoundCommit> = []
  const add = Effect.fnUntraced(function* (found: FoundCommit) {
    if (!fitsInto(entry, found)) yield* submit(parts, entry.splice(0))
    const isRepeated = entry.some(({ command }) => command.segmentId === found.command.segmentId)
    if (!isRepeated && !isDecided(state, found.command)) entry.push(found)
  })
  for (let isDone = false; !isDone;) {
    const segment = yield* nextSegment
    const untilMs = segment?.stored.address.createdAtMs ?? Infinity
    for (let found = yield* inline.take(untilMs); found !== undefined; found = yield* inline.take(untilMs))
      yield* add(found)
    const found = segment && (yield* prepare(parts, segment))
    if (found !== undefined) yield* add(found)
    isDone = segment === undefined
  }
  yield* submit(parts, entry)
  const searchedMs = String(Math.min(nowMs, Math.floor(yield* Clock.currentTimeMillis)))
  const note = new Map(earlier).set(String(parts.loss), searchedMs).set(NEXT_PRODUCER_ID, String(state.nextProducerId))
  yield* recovery.submit(buildConfigure(SALVAGED, salvaged, note))
})

/** Returns undefined for a segment that is skipped. */
const prepare = Effect.fnUntraced(function* (
  parts: SalvageParts,
  { stored: { key, address }, copy }: ReadSegment
): Salvaging<FoundCommit | undefined> {
  const { ledger, bucketSets, buckets } = parts
  const set = bucketSets.get(address.bucketSet)
  if (typeof copy === "string") return void ledger.skipped(key, copy)
  if (set === undefined || !hasQuorum(set, buckets))
    return void ledger.skipped(key, `too few buckets of the set ${address.bucketSet} are in use and available`)
  const { bytes, summary } = copy
  if (!summary.runs.every((run) => batchesOf(bytes, run).every(isProduced))) return void (ledger.mirroredSegments += 1)
  const ackedBuckets = yield* makeDurable(parts, set, { key, ...copy })
  const runs = summary.runs.map((run) => withTransactions(bytes, run))
  return { command: { kind: "commit-segment", ...address, ackedBuckets, ...summary, runs }, bytes, bucketSet: set.name }
})

/** The limits of inline commits apply to all, so that no commit is declined for lack of room. */
const fitsInto = (entry: ReadonlyArray<FoundCommit>, found: FoundCommit): boolean => {
  const all = [...entry, found]
  const inlineBytes = sumOf(all, ({ command, bytes }) => (command.kind === "commit-inline" ? bytes.length : 0))
  return (
    all.length <= logLimits.commandsPerEntry &&
    inlineBytes <= logLimits.inlineBytesPerEntry &&
    sumOf(all, ({ command }) => batchCountOf(command)) <= logLimits.inlineBatchesPerEntry &&
    sumOf(all, ({ bytes }) => bytes.length) <= recoveryLimits.bytesAtOnce &&
    found.command.createdAtMs - all[0]!.command.createdAtMs <= recoveryLimits.entrySpanMs
  )
}

const submit = Effect.fnUntraced(function* (parts: SalvageParts, entry: ReadonlyArray<FoundCommit>): Salvaging {
  if (entry.length === 0) return
  const { state, recovery, ledger, nowMs } = parts
  yield* createMissingPartitions(parts, entry)
  const isPlaced = ({ bucketSet }: FoundCommit, { topicId }: RunSummary): boolean => {
    const topic = state.topicById(topicId)
    return topic === undefined || !isLocalSet(bucketSet) || bucketSetOfTopic(topic.configs) === bucketSet
  }
  const commands = entry.map((found) => ({
    ...found.command,
    runs: found.command.runs.filter((run) => isPlaced(found, run))
  }))
  const submitted = commands.filter(({ runs }) => runs.length > 0)
  const atMs = Math.min(entry.at(-1)!.command.createdAtMs, nowMs)
  const decided = yield* recovery.decide(submitted, atMs)
  const results = new Map(
    submitted.flatMap(({ runs }, at) => runs.map((run, index) => [run, decided.results[at]!.runs[index]!] as const))
  )
  const refusalsOf = (run: RunSummary): ReadonlyArray<Refusal | undefined> =>
    results.get(run)?.map(({ result }) => REFUSALS[result]) ?? run.batches.map(() => "placement")
  yield* Effect.forEach(entry, (found) => account(parts, found, refusalsOf), {
    concurrency: recoveryLimits.segmentsAtOnce
  })
  yield* decided.append
  ledger.reachedMs = atMs
})

/** Counts the commit's batches, and copies the refused ones. */
const account = Effect.fnUntraced(function* (
  parts: SalvageParts,
  { command: { segmentId, createdAtMs, runs }, bytes, bucketSet }: FoundCommit,
  refusalsOf: (run: RunSummary) => ReadonlyArray<Refusal | undefined>
): Salvaging {
  const refused = new Map<Refusal, SegmentBuilder>()
  const keep = (reason: Refusal, batch: SegmentBatch): void => {
    const ticket = refused.getOrInsertComputed(reason, () => new SegmentBuilder()).add(batch)
    assert(ticket !== REFUSED, "some batches of a segment must fit into a segment")
  }
  for (const run of runs) {
    const refusals = refusalsOf(run)
    for (const [index, batch] of batchesOf(bytes, run).entries()) {
      const reason = refusals[index]
      parts.ledger.count(run.topicId, batch.summary.offsetCount, reason)
      if (reason !== undefined) keep(reason, batch)
    }
  }
  for (const [reason, builder] of refused) {
    const key = refusedKeyOf({ bucketSet, segmentId, createdAtMs, reason })
    const [object] = builder.seal({ segmentId, createdAtMs }).chunks
    yield* makeDurable(parts, parts.bucketSets.get(bucketSet)!, { key, bytes: object })
  }
})

/** A duplicate is kept too, because some clients reuse the sequences of a failed write for other records. */
const REFUSALS: Readonly<Record<BatchResult, Refusal | undefined>> = {
  accepted: undefined,
  duplicate: "duplicate",
  duplicateWithoutOffset: "duplicate",
  originalAtRisk: "duplicate",
  outOfOrderSequence: "sequence",
  invalidProducerEpoch: "sequence",
  unverifiable: "sequence",
  unknownTopic: "topic",
  tooLate: "time",
  clockAhead: "time",
  // Only a mirror topic does not get the partitions that it lacks.
  unknownPartition: "mirror",
  mirrored: "mirror",
  notNext: "mirror",
  held: "mirror",
  declined: "placement",
  notInTransaction: "transaction",
  unknownTransactionalProducer: "transaction",
  staleTransaction: "transaction",
  transactionTooLarge: "transaction",
  snapshotPending: "transaction"
}
