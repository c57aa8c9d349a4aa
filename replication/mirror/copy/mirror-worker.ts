/**
 * Copies this agent's share of a mirror's partitions.
 *
 * The log records which topics belong to the mirror. Rendezvous hashing assigns each partition to one live agent. It is
 * harmless if two agents copy the same partition (partition-copier.ts). Each partition's log start offset follows the
 * source's, because some applications delete old records by advancing that offset.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { clientLimits } from "#core/client/limits.ts"
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { makeReader } from "#core/client/reading/reader.ts"
import { readBytePosition } from "#core/fetch/run-lookup.ts"
import { mirrorNameOf, termOf, termStartOf } from "#core/log/features/ownership/topic-ownership.ts"
import { submitWhile } from "#core/log/submit-while.ts"
import { limits } from "#core/model/limits.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { runUntilDefect } from "#core/runtime/background-task.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { makeByteLimit } from "./byte-limit.ts"
import { makeChangeTask } from "../config-watch.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { copiersOf, isSealed, placeText, sourcePlaceOf, startOffsetsOf } from "../mirrored-topic.ts"
import { topicsOfMirror } from "../mirrors-in-log.ts"
import { makeRestrictionWatch } from "../sync/source-restrictions.ts"
import { DirectLoads } from "../throughput/direct-loads.ts"
import { makeMissedNoter } from "./missed-notes.ts"
import {
  confirmStart,
  type Follower,
  type Following,
  handleFetched,
  handleProblem,
  hasUnconfirmedStart,
  isCurrent,
  isDue,
  newFollower,
  probeEnds,
  recordEnds,
  reportOf,
  startReading,
  stopReading
} from "./partition-follower.ts"
import { allOf, isMirrorTopic } from "../precondition.ts"
import { shiftEnds, shiftFetched, shiftProblem } from "./shifted-source.ts"

/** The producers that write to this agent's partitions at the source. */
export interface CopiedLoads extends ReturnType<DirectLoads["read"]> {
  /** For each topic, the number of partitions that the loads cover. */
  readonly watched: ReadonlyMap<string, number>
}

interface Worker extends Following {
  /** The followers, keyed by source topic and partition. */
  readonly followers: Map<string, Follower>
  /** A fingerprint of the agents and topics from which the current assignment was computed. */
  assignedBy: string
}

/** The worker's `run` never ends, unless it hits a defect. */
export const makeWorker = Effect.fnUntraced(function* (mirror: OpenMirror) {
  const { log, document, clock } = mirror
  const followers = new Map<string, Follower>()
  const retries = new LastingRetries()
  const toFollower =
    <A extends PartitionPlace>(
      take: (following: Following, follower: Follower, news: A) => Effect.Effect<void, Failure>,
      shift: (news: A, shift: number) => A
    ) =>
    (news: A): Effect.Effect<void> => {
      const follower = followers.get(placeText(news))
      if (follower?.isReading !== true) return Effect.void
      return Effect.catch(take(worker, follower, shift(news, follower.shift)), ({ message }) =>
        Effect.sync(() => stopReading(worker, follower, message))
      )
    }
  const readAhead = Math.max(document.limits?.bytesPerSecond ?? Infinity, mirrorLimits.mirrorReadAheadBytesMin)
  const reader = yield* makeReader(mirror.source, {
    bytesHeldMax: Math.min(readAhead, clientLimits.readerBytesMax),
    onFetched: toFollower(handleFetched, shiftFetched),
    onProblem: toFollower(handleProblem, shiftProblem),
    onEnds: (ends) => {
      const follower = followers.get(placeText(ends))
      if (follower !== undefined) recordEnds(worker, follower, shiftEnds(ends, follower.shift))
    },
    onRetry: (error) => retries.add(failureText(error), monotonicMsOf(clock))
  })
  const worker: Worker = {
    ...mirror,
    reader,
    followers,
    limit: yield* makeByteLimit(mirror, (effect) => bytesCopiedByOthers(worker, effect)),
    noteMissed: makeMissedNoter(log, document.name),
    loads: new DirectLoads(log.state),
    restrictions: makeRestrictionWatch(mirror),
    bytesCopied: 0,
    assignedBy: ""
  }
  const tasks = yield* makeTasks(worker)
  return {
    run: Effect.raceAllFirst([reader.ended, ...tasks]),
    report: () => ({
      partitions: Array.from(followers.values(), (follower) => reportOf(worker, follower)),
      bytesCopied: worker.bytesCopied,
      problem: retries.problem(monotonicMsOf(clock))
    }),
    directLoads: () => copiedLoadsOf(worker)
  }
})

const makeTasks = Effect.fnUntraced(function* (worker: Worker) {
  const { mirrorWorkCheckMs, mirrorSourceCheckMs, mirrorQueryMs } = mirrorLimits
  const probe = Effect.suspend(() => probeEnds(worker, worker.followers.values()))
  const refresh = Effect.ignore(worker.restrictions.refresh)
  return [
    // Errors of `check` are ignored, because its next execution repeats the work.
    runUntilDefect(yield* makeChangeTask(worker.log, Effect.ignore(check(worker)))),
    runUntilDefect({ work: probe, pauseMs: mirrorWorkCheckMs, pausesFirst: true }),
    runUntilDefect({ work: refresh, pauseMs: mirrorSourceCheckMs, pausesFirst: true }),
    runUntilDefect({
      work: confirmStarts(worker),
      pauseMs: (_passMs, _result, failures) => mirrorWorkCheckMs + (failures === 0 ? 0 : mirrorQueryMs),
      pausesFirst: true,
      failureEvent: "mirror.task_failed",
      recoveryEvent: "mirror.task_recovered",
      fields: { mirror: worker.document.name }
    })
  ]
})

const copiedLoadsOf = (worker: Worker): CopiedLoads => {
  const { log, loads, followers } = worker
  const nowMs = log.databaseMs()
  const watched = new Map<string, number>()
  for (const follower of followers.values()) {
    const { topic, lag, backlog } = reportOf(worker, follower)
    const isCaughtUp = backlog === 0 && lag !== undefined && lag.seconds * 1_000 <= mirrorLimits.mirrorMeteredLagMs
    if (isCaughtUp && !loads.wasBehind(topic, nowMs)) watched.set(topic, (watched.get(topic) ?? 0) + 1)
  }
  return { ...loads.read(nowMs), watched }
}

const bytesCopiedByOthers = ({ log, document, followers }: Worker, effect: LogEffect): number =>
  (effect.kind === "segment-committed" ? effect.runs : []).reduce((sum, { copied, topicId, partition, byteLength }) => {
    const state = copied === undefined ? undefined : log.state.topicById(topicId)?.partitions[partition]
    if (state === undefined || mirrorNameOf(state.topic) !== document.name) return sum
    return followers.has(placeText(sourcePlaceOf(state))) ? sum : sum + byteLength
  }, 0)

const check = Effect.fnUntraced(function* (worker: Worker) {
  const { log, followers, clock } = worker
  assign(worker)
  const [nowMs, databaseMs] = [monotonicMsOf(clock), log.databaseMs()]
  for (const { lag } of followers.values()) lag.tick(databaseMs)
  const due = [...followers.values()].filter((follower) => isDue(worker, follower, nowMs))
  // Reading must start after the records that other agents have just copied.
  if (due.length > 0) yield* log.ownBarrier
  for (const follower of due) startReading(worker, follower)
  yield* followStarts(worker)
})

/**
 * Adds followers for the partitions that are newly assigned to this agent, and stops those that are no longer assigned
 * to it.
 */
const assign = (worker: Worker): void => {
  const { document, log, directory, followers } = worker
  const members = directory.members()
  const topics = topicsOfMirror(log.state, document.name).filter((topic) => !isSealed(topic))
  const assignedBy = [
    ...members.map(({ session }) => session),
    ...topics.map(
      (topic) => `${topic.topicId}/${topic.partitions.length}/${pinnedRegionOf(topic.configs)}/${termOf(topic)}`
    )
  ].join()
  if (assignedBy === worker.assignedBy) return
  worker.assignedBy = assignedBy
  const startOffsets = new Map<PartitionState, number>()
  for (const topic of topics) {
    const [starts, agents] = [startOffsetsOf(topic), copiersOf(topic, members)]
    for (const state of topic.partitions)
      if (isOwner(directory.self, agents, topic.topicId, state.partition))
        startOffsets.set(state, starts[state.partition] ?? 0)
  }
  for (const [key, follower] of followers) {
    if (isCurrent(follower) && startOffsets.delete(follower.state)) continue
    stopReading(worker, follower)
    followers.delete(key)
  }
  for (const [state, startOffset] of startOffsets) {
    followers.set(placeText(sourcePlaceOf(state)), newFollower(worker, state, startOffset))
  }
}

/** This task is separate from `check`, which must not wait for the source. The next round repeats a failed comparison. */
const confirmStarts = Effect.fnUntraced(function* (worker: Worker) {
  const due = [...worker.followers.values()].filter(hasUnconfirmedStart)
  const results = yield* Effect.forEach(due, (follower) => Effect.result(confirmStart(worker, follower)), {
    concurrency: mirrorLimits.mirrorCommandsAtOnce
  })
  const failed = results.find((result) => result._tag === "Failure")
  if (failed === undefined) return
  const message = `could not follow the source's log start offset: ${failureText(failed.failure)}`
  return yield* Effect.fail({ message })
})

/**
 * Advances the log start offsets to those of the source, as far as snapshots allow. The records from before a rollback
 * are left to this cluster's retention until the source deletes a later record, because an operator may have emptied
 * the source topic while it was not in use.
 */
const followStarts = Effect.fnUntraced(function* ({ log, pages, followers }: Worker) {
  const due = [...followers.values()].filter(isCurrent).flatMap(({ state, sourceStart, startOffset }) => {
    const keptOffset = log.state.snapshots.logStartMaxOf(state.topic.topicId, state.partition)
    const offset = Math.min(Math.max(sourceStart, startOffset), state.highWatermark, keptOffset)
    return offset > Math.max(state.logStartOffset, termStartOf(state)) ? [{ state, offset }] : []
  })
  for (const some of chunksOf(due, limits.logStartsPerCommand)) {
    const found = yield* Effect.forEach(some, ({ state, offset }) =>
      Effect.match(readBytePosition(pages, state, offset), {
        onFailure: () => [],
        onSuccess: (position) => [{ topicId: state.topic.topicId, partition: state.partition, offset, position }]
      })
    )
    // Promoted topics are skipped, because an operator may empty the source topic right after a promotion. That must
    // not delete records in the promoted topic.
    const starts = found.flat().filter(({ topicId }) => isMirrorTopic(topicId)(log.state) !== undefined)
    const areMirrorTopics = allOf(...Array.from(new Set(starts.map(({ topicId }) => topicId)), isMirrorTopic))
    if (starts.length > 0) yield* submitWhile(log, areMirrorTopics, { kind: "delete-records", starts })
  }
})

/** Distinguishes persistent failures from the brief ones that a leader change causes. */
class LastingRetries {
  #firstMs = 0
  #lastMs = Number.NEGATIVE_INFINITY
  #message = ""

  add(message: string, nowMs: number): void {
    if (nowMs - this.#lastMs > mirrorLimits.mirrorQueryMs) this.#firstMs = nowMs
    this.#lastMs = nowMs
    this.#message = message
  }

  problem(nowMs: number): string | undefined {
    const { mirrorQueryMs, mirrorRequestMs } = mirrorLimits
    const lasts = nowMs - this.#lastMs <= mirrorQueryMs && this.#lastMs - this.#firstMs >= mirrorRequestMs
    return lasts
      ? `reading from the source fails (${this.#message}): every agent must be able to reach every broker of the source`
      : undefined
  }
}
