/**
 * Feeds this agent's share of a mirror's promoted partitions back to the source. README.md explains the design.
 *
 * Partitions are assigned like those that the mirror copies. It is harmless if two agents feed the same partition,
 * because the source accepts each sequence number once, and the log accepts each revision of the progress once.
 */
import { Effect, FiberSet, Latch } from "effect"
import { feedProgressOf, progressSince } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState } from "#core/log/state/log-state.ts"
import {
  fedBackTopicsOf,
  isHeldForRollback,
  lastPromotionOf,
  type PromotionRecord
} from "#core/log/features/ownership/topic-ownership.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { Budget } from "#core/model/budget.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { feedIdOf, IDS_PER_TERM } from "../source/source-producer-ids.ts"
import { type ByteLimit, makeByteLimit } from "../copy/byte-limit.ts"
import { makeChangeTask } from "../config-watch.ts"
import { mirrorLimits } from "../limits.ts"
import { type FeedReport } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { copiersOf } from "../mirrored-topic.ts"
import { loadRunAt } from "../verify/verify.ts"
import { type CommittedRead, readCommitted } from "./committed-reads.ts"
import { FedPartition } from "./fed-partition.ts"
import { type Feeding, notify } from "./feeding.ts"
import { feedLimits } from "./limits.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { runUntilDefect } from "#core/runtime/background-task.ts"
import { runRecordJob } from "#core/runtime/record-jobs.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type Outgoing, outgoingJob } from "./outgoing-batches.ts"
import { sendForever } from "./sender.ts"
import { checkForever } from "./source-check.ts"
import { feedStopText } from "./stop-text.ts"
import { submitFeedUpdates } from "./stored-progress.ts"

/**
 * The feed needs a client of its own, because its large requests would delay those of the mirror's other work. Its `run`
 * never ends, unless it hits a defect.
 */
export const makeFeeder = Effect.fnUntraced(function* (mirror: OpenMirror) {
  const { log, document, clock } = mirror
  const [fibers, byState] = [yield* FiberSet.make<unknown, never>(), new Map<PartitionState, FedPartition>()]
  const feeding: Feeding = {
    ...mirror,
    fetchBudget: new Budget(feedLimits.readBudgetBytes),
    partitions: new Set(),
    ready: new Set(),
    wake: { read: Latch.makeUnsafe(), send: Latch.makeUnsafe(), check: Latch.makeUnsafe(), store: Latch.makeUnsafe() },
    fork: (work) => FiberSet.run(fibers, work),
    nowMs: () => monotonicMsOf(clock),
    fed: { bytes: 0 }
  }
  const limit = yield* makeByteLimit(mirror, (effect) => {
    const updates = effect.kind === "feed-advanced" ? effect.updates : []
    return sumOf(updates, ({ topicId, partition, bytes }) => {
      const state = log.state.topicById(topicId)?.partitions[partition]
      const isOfOther = state !== undefined && !byState.has(state)
      return isOfOther && lastPromotionOf(log.state, topicId)?.mirror === document.name ? bytes : 0
    })
  })
  const stop = log.onApplied(() => void (byState.size > 0 && feeding.wake.read.openUnsafe()))
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  // A feed that is paused leaves little that its successor has to find at the source.
  yield* Effect.addFinalizer(() => Effect.timeoutOption(Effect.interruptible(store(feeding)), feedLimits.storeMs))
  const loops = [
    FiberSet.join(fibers),
    runUntilDefect(yield* makeChangeTask(log, Effect.sync(makeAssigner(feeding, byState)))),
    checkForever(feeding),
    sendForever(feeding),
    storeForever(feeding),
    runUntilDefect({ work: measureLags(feeding), pauseMs: feedLimits.checkMs, pausesFirst: true }),
    ...Array.from({ length: feedLimits.readers }, () => readForever(feeding, limit))
  ]
  return {
    run: Effect.raceAllFirst(loops),
    report: (): FeedReport | undefined => {
      if (byState.size === 0 && feeding.fed.bytes === 0) return undefined
      const partitions = Array.from(byState, ([{ topic, partition }, each]) => {
        const lagSeconds = Math.max(0, log.databaseMs() - (each.waitingSinceMs ?? Infinity)) / 1_000
        return { topic: topic.name, partition, lagSeconds, failure: each.lastingFailure(feeding.nowMs()) }
      })
      return { partitions, bytesFed: feeding.fed.bytes }
    }
  }
})

/** Returns a function that starts the partitions that are newly assigned to this agent, and drops those that are not. */
const makeAssigner = (feeding: Feeding, byState: Map<PartitionState, FedPartition>): (() => void) => {
  const { document, log, directory, partitions, wake } = feeding
  let assignedBy = ""
  return () => {
    const [members, topics] = [directory.members(), fedBackTopicsOf(log.state, document.name)]
    if (topics.some(({ topic }) => isHeldForRollback(topic))) wake.store.openUnsafe()
    const fingerprint = [
      ...members.map(({ session }) => session),
      ...topics.map(({ topic, promotion }) =>
        [topic.topicId, topic.partitions.length, promotion.term, pinnedRegionOf(topic.configs)].join("/")
      )
    ].join()
    const isCurrent = byState.keys().every(({ topic }) => log.state.topicById(topic.topicId) === topic)
    if (fingerprint === assignedBy && isCurrent) return
    assignedBy = fingerprint
    const before = new Map(byState)
    byState.clear()
    for (const { topic, promotion } of topics) {
      const agents = copiersOf(topic, members)
      for (const state of topic.partitions) {
        if (!isOwner(directory.self, agents, topic.topicId, state.partition)) continue
        const known = before.get(state)
        const isKept = known?.promotion.term === promotion.term && before.delete(state)
        const producerId = feedProducerIdOf(log.state, promotion, state.partition)
        const stored = progressSince(log.state, promotion, state.partition)
        byState.set(state, isKept ? known : new FedPartition(state, promotion, producerId, stored))
      }
    }
    for (const dropped of before.values()) {
      dropped.loseSync()
      partitions.delete(dropped)
    }
    for (const partition of byState.values()) partitions.add(partition)
    wake.check.openUnsafe()
    wake.store.openUnsafe()
  }
}

const readForever = Effect.fnUntraced(function* (feeding: Feeding, limit: ByteLimit): Effect.fn.Return<never> {
  const { partitions, wake } = feeding
  for (;;) {
    for (const { gate } of partitions) gate.update(feeding.log.state.seq, feeding.archive.settledSeq())
    const queuedBytes = partitions.values().reduce((sum, each) => sum + each.queuedBytes, 0)
    const due = queuedBytes < feedLimits.queuedBytesMax ? [...partitions].filter(({ wantsRead }) => wantsRead) : []
    if (due.length === 0) {
      wake.read.closeUnsafe()
      // The archive advances without an entry.
      const isHolding = partitions.values().some(({ gate }) => gate.isHolding)
      const woken = isHolding
        ? Effect.asVoid(Effect.timeoutOption(wake.read.await, feedLimits.heldBatchMs))
        : wake.read.await
      // A latch resumes its waiters synchronously, and the read must not run inside the code that has opened it.
      yield* Effect.andThen(woken, Effect.yieldNow)
      continue
    }
    const bytes = yield* read(feeding, limit, due)
    yield* bytes < Math.min(feedLimits.smallReadBytes, limit.turnBytes)
      ? Effect.sleep(feedLimits.gatherMs)
      : Effect.yieldNow
  }
})

/** Reads the partitions, and queues their batches as soon as the rate limit allows. Returns the size of the batches. */
const read = Effect.fnUntraced(function* (feeding: Feeding, limit: ByteLimit, due: ReadonlyArray<FedPartition>) {
  const from = due.map(({ queuedPosition }) => queuedPosition)
  const starts = due.map(({ state }, index) => ({ state, offset: from[index]!.offset }))
  for (const partition of due) partition.isReading = true
  const convert = (committed: CommittedRead, index: number): Effect.Effect<OrProblem<ReadonlyArray<Outgoing>>> => {
    if (committed.problem !== undefined) return Effect.succeed(committed.problem)
    const { gate, producerId, batchBytesMax } = due[index]!
    const job = runRecordJob(outgoingJob, [gate.admit(committed), from[index]!, { producerId, batchBytesMax }], 0)
    return Effect.catch(job, ({ message }) => Effect.succeed(message))
  }
  const bytesMax = Math.min(feedLimits.readBytes, limit.turnBytes)
  const all = yield* readCommitted(feeding, starts, bytesMax, (reads) => Effect.all(reads.map(convert)))
  const batches = all.flatMap((outgoing) => (typeof outgoing === "string" ? [] : outgoing))
  const bytes = batches.reduce((sum, each) => sum + (each.bytes?.length ?? 0), 0)
  yield* limit.waitFor(bytes)
  for (const [index, partition] of due.entries()) {
    const outgoing = all[index]!
    partition.isReading = false
    const isCurrent = partition.route !== undefined && partition.queuedPosition === from[index]
    if (!isCurrent || outgoing.length === 0 || !feeding.partitions.delete(partition)) continue
    feeding.partitions.add(partition)
    if (typeof outgoing === "string") partition.fail(outgoing, feeding.nowMs())
    else partition.enqueue(outgoing)
    notify(feeding, partition)
  }
  return bytes
})

const measureLags = Effect.fnUntraced(function* (feeding: Feeding) {
  for (const partition of Array.from(feeding.partitions)) {
    const { state, position } = partition
    if (position.offset >= lastStableOffsetOf(state)) partition.waitingSinceMs = undefined
    else {
      // IndexPages logs a failure, and the previous value stays.
      const run = yield* Effect.result(loadRunAt(feeding, state, position.offset))
      if (run._tag === "Success") partition.waitingSinceMs = run.success.segment.appendTimeMs
    }
  }
})

const storeForever = Effect.fnUntraced(function* (feeding: Feeding): Effect.fn.Return<never> {
  const { partitions, wake } = feeding
  for (;;) {
    const isHeld = partitions.values().some(({ state }) => isHeldForRollback(state.topic))
    if (partitions.size === 0) yield* wake.store.await
    else if (!isHeld) yield* Effect.timeoutOption(wake.store.await, feedLimits.storeMs)
    wake.store.closeUnsafe()
    yield* store(feeding)
    yield* Effect.sleep(feedLimits.heldStoreMs)
  }
})

/** A failure is ignored. If the command took effect nevertheless, the next call sees a newer revision in the log. */
const store = Effect.fnUntraced(function* (feeding: Feeding) {
  const { log, document } = feeding
  const due = [...feeding.partitions].flatMap((partition) => {
    const current = feedProgressOf(log.state, partition.state)
    if (current?.term !== partition.stored.term) return []
    if (current.revision > partition.stored.revision) {
      partition.reset(current)
      notify(feeding, partition)
    }
    const update = partition.update()
    return update === undefined ? [] : [{ partition, update }]
  })
  const updates = due.map(({ update }) => update)
  const areStored = yield* Effect.orElseSucceed(submitFeedUpdates(log, updates), () => [])
  const stored = due.filter((_, index) => areStored[index])
  const changed = stored.filter(({ partition, update }) => partition.stored.stop?.kind !== update.progress.stop?.kind)
  for (const { partition, update } of stored) partition.noteStored(update)
  feeding.wake.read.openUnsafe()
  for (const { partition, update } of changed.slice(0, mirrorLimits.mirrorProblemsShown)) {
    const { state } = partition
    const facts = { mirror: document.name, topic: state.topic.name, partition: state.partition }
    const why = feedStopText(document.name, state, update.progress)
    yield* why === undefined
      ? logEvent("mirror.feed_resumed", facts)
      : logEvent("mirror.feed_stopped", { ...facts, why })
  }
})

/**
 * Returns the producer id under which a partition is fed back. It is stored at the source, so it must never change.
 * The id depends on the source's offset at the promotion. A topic that is mirrored again after a rehearsal starts in
 * term 0 again, and the source would still expect the next sequence number of the earlier feed.
 */
const feedProducerIdOf = (
  { clusterId = "" }: Pick<LogState, "clusterId">,
  { term, sourceOffsets }: PromotionRecord,
  partition: number
): number => feedIdOf({ clusterId, term }, (sourceOffsets[partition] ?? 0) % IDS_PER_TERM)
