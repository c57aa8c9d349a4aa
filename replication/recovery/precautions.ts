/**
 * The changes that keep clients and agents from relying on rows that an incomplete log may lack. They assume the worst
 * instead of finding out what was lost, and each can be repeated.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type SkipOffsets } from "#core/log/features/lost-rows/feature.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { buildLostStartsNote } from "#core/log/features/shares/lost-starts.ts"
import { buildEvictionFence } from "#core/log/features/transactions/evicted-producers.ts"
import { type AbortTransaction, type WriteAbortMarker } from "#core/log/features/transactions/format.ts"
import { type ConfigResource } from "#core/log/format/resource.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { assert } from "#core/model/assert.ts"
import { recoveryLimits } from "./limits.ts"
import { type Changing, type SalvageParts } from "./salvage-parts.ts"

/** Returns more offsets than a partition can have been given in this time. */
export const skipCountOf = (spanMs: number): number =>
  Math.max(1, Math.ceil(spanMs / recoveryLimits.skipSpanMs)) * recoveryLimits.offsetsSkipped

export const buildSkip = (partitions: ReadonlyArray<PartitionState>, count: number): SkipOffsets => ({
  kind: "skip-offsets",
  partitions: partitions.map(({ topic: { topicId }, partition }) => ({ topicId, partition })),
  count
})

/** This reserved broker stores the number of the last loss of rows, and how many partitions have skipped offsets for it. */
const SKIPS_RESOURCE: ConfigResource = { type: "broker", name: "skipped-offsets" }

/**
 * No offset of the lost rows is used again, so a consumer that has read them skips no new record. A resumed command does
 * not skip twice, because a later rebuild from an older backup would not cover that.
 */
export const skipOffsets = Effect.fnUntraced(function* ({ state, recovery, skipCount, loss }: SalvageParts): Changing {
  const topics = state.storedTopics().toSorted((left, right) => (left.topicId < right.topicId ? -1 : 1))
  const all = topics.flatMap((topic) => topic.partitions)
  const noted = state.configsOf(SKIPS_RESOURCE)
  for (let done = noted.get("loss") === String(loss) ? Number(noted.get("partitions")) : 0; done < all.length;) {
    const some = all.slice(done, (done += logLimits.markersPerEntry))
    // The salvage adds partitions, so the last count must exceed all later ones.
    const count = done < all.length ? done : Number.MAX_SAFE_INTEGER
    const note = new Map(Object.entries({ loss: String(loss), partitions: String(count) }))
    yield* recovery.submitAll([
      buildSkip(some, skipCount),
      buildConfigure(SKIPS_RESOURCE, state.configsOf(SKIPS_RESOURCE), note)
    ])
  }
})

/**
 * Aborts the open transactions, and fences every transactional producer, including those that only the lost rows knew.
 * None of them can know which of its transactions the log has.
 */
export const fenceTransactions = Effect.fnUntraced(function* ({ state, recovery, ledger }: SalvageParts): Changing {
  const transactionalIds = Array.from(state.transactions.values(), ({ transactionalId }) => transactionalId)
  ledger.fenced(transactionalIds)
  for (const buildAborts of [abortsOfIds, abortsOfPartitions]) {
    for (let aborts = buildAborts(state); aborts.length > 0; aborts = buildAborts(state)) {
      const [first] = yield* recovery.submitAll(aborts.slice(0, logLimits.commandsPerEntry))
      assert(first!.result === "done", `the first abort of an entry must succeed, but the result is ${first!.result}`)
    }
  }
  yield* recovery.submit(buildEvictionFence(state, [state.nextProducerId - 1]))
  for (const some of chunksOf(transactionalIds, logLimits.commandsPerEntry))
    yield* recovery.submit({ kind: "expire-transactional-ids", transactionalIds: some, seenSeq: state.seq })
})

type Aborts = ReadonlyArray<AbortTransaction | WriteAbortMarker>

const abortsOfIds = ({ transactions, seq: seenSeq }: LogState): Aborts =>
  transactions.openValues().map(({ transactionalId, producerId, producerEpoch }) => ({
    kind: "abort-transaction",
    transactionalId,
    producerId,
    producerEpoch,
    seenSeq
  }))

/** The transactions that a mirror has copied into a topic which is now promoted have no transactional id here. */
const abortsOfPartitions = (state: LogState): Aborts =>
  state
    .topics()
    .flatMap((topic) => (isMirrored(topic) ? [] : topic.partitions))
    .flatMap(({ topic: { topicId }, partition, transactions, producers }) =>
      Array.from(transactions?.open.keys() ?? [], (producerId) => ({
        kind: "write-abort-marker",
        topicId,
        partition,
        producerId,
        producerEpoch: producers?.get(producerId)?.epoch ?? 0,
        seenSeq: state.seq
      }))
    )

/** The lost rows may have dropped an unsealed plan, and its outputs may have been deleted since. */
export const dropUnsealedRewrites = Effect.fnUntraced(function* ({ state, recovery }: SalvageParts): Changing {
  for (const { planId, sealedSeq } of state.rewrites.open)
    if (sealedSeq === 0) yield* recovery.submit({ kind: "rewrite", step: { name: "dropped", planId } })
})

/**
 * Keeps share groups whose start offsets were in the lost rows from skipping jobs. Changes of configs wait for the archive,
 * so a log that ends where the archive does has each group's `share.auto.offset.reset`, and floors are enough. Otherwise
 * only the log start offset is safe. It must run before any offset is added.
 */
export const protectShareStarts = Effect.fnUntraced(function* (
  { state, recovery, nowMs }: SalvageParts,
  { hasAllConfigs, isResumed }: { readonly hasAllConfigs: boolean; readonly isResumed: boolean }
): Changing {
  if (hasAllConfigs) {
    const untilMs = nowMs + shareLogLimits.lostStartsMs + shareLogLimits.lostStartsMarginMs
    return void (yield* recovery.submit({ kind: "set-share-floors", nowMs, untilMs, isAtEnd: !isResumed }))
  }
  const note = buildLostStartsNote(state, nowMs)
  if (note !== undefined) yield* recovery.submit(note)
})
