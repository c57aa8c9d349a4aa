/**
 * The garbage collector deletes what nothing refers to any more: segments and their lists (round.ts), and obsolete
 * index pages (obsolete-pages.ts). The agents near the database share the work. If two agents do the same work, they
 * only duplicate it.
 *
 * Invariant: the collector checks its log state against the database before it acts, because the database may have lost
 * log entries that this agent has applied.
 */
import { Clock, Context, Effect, Layer } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { agentsNearDatabase } from "#core/model/agent-profile.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs, monotonicMsOf } from "#core/runtime/monotonic.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { ObsoletePages } from "./obsolete-pages.ts"
import {
  type CollectedCounters,
  isLeader,
  type RoundError,
  type RoundMemory,
  type RoundParts,
  runRound,
  Waits
} from "./round.ts"
import { sizeOfTopic } from "./storage-report.ts"

export interface CollectorOptions extends Omit<RoundParts, "store" | "log" | "owns"> {
  readonly isEnabled: boolean
}

export class CollectorStatus extends Context.Service<
  CollectorStatus,
  {
    /** Live counters, which callers must not change. Each segment counts once, however many copies it had. */
    readonly collected: Readonly<CollectedCounters>
    /**
     * Returns the monotonic time up to which this agent has done its share of the work, or undefined if it has no
     * share.
     */
    readonly doneAtMs: () => number | undefined
  }
>()("meridian/replication/garbage-collection/CollectorStatus") {}

export class Collector implements RoundMemory {
  readonly parts: RoundParts
  readonly collected: CollectedCounters = { segments: 0, bytes: 0 }
  readonly waits = new Waits()
  readonly pages: ObsoletePages
  scheduledSeq = 0
  doneAtMs: number | undefined = undefined

  constructor(parts: RoundParts) {
    this.parts = parts
    this.pages = new ObsoletePages(parts)
  }
}

export const layer = (
  options: CollectorOptions
): Layer.Layer<CollectorStatus, never, CommitLog | MetadataStore | PeerDirectory> =>
  Layer.effect(
    CollectorStatus,
    Effect.gen(function* () {
      const log = yield* CommitLog
      const { self, members } = yield* PeerDirectory
      const candidates = () => agentsNearDatabase(members(), log.state.holder)
      const owns = (name: string, number?: number) => isOwner(self, candidates(), name, number)
      const collector = new Collector({ ...options, store: yield* MetadataStore, log, owns })
      const work = Effect.suspend(() =>
        candidates().some(({ session }) => session === self.session) ? collectOnce(collector) : skipRound(collector)
      )
      if (options.isEnabled) {
        yield* startBackgroundTask({
          work,
          pausesFirst: true,
          pauseMs: (_passMs, pauseMs) => pauseMs ?? options.intervalMs,
          failureEvent: "gc.failed"
        })
      }
      return CollectorStatus.of({ collected: collector.collected, doneAtMs: () => collector.doneAtMs })
    })
  )

/** Runs one round of garbage collection. Returns the pause before the next round. */
export const collectOnce = Effect.fnUntraced(function* (collector: Collector): Effect.fn.Return<number, RoundError> {
  const { parts } = collector
  collector.doneAtMs ??= yield* monotonicMs
  if (isLeader(parts)) yield* collector.pages.deleteDue()
  return (yield* runRound(collector)) ? parts.intervalMs : 0
})

const skipRound = (collector: Collector): Effect.Effect<number> =>
  Effect.sync(() => {
    collector.doneAtMs = undefined
    return collector.parts.intervalMs
  })

/** Publishes what this agent has deleted, and what is waiting to be deleted, as metrics until the scope closes. */
export const observeGarbageCollection = Effect.gen(function* () {
  const { observe } = yield* Metrics
  const { collected, doneAtMs } = yield* CollectorStatus
  const { state } = yield* CommitLog
  const clock = yield* Clock.Clock
  yield* observe("meridian_freed_segments", () => [{ value: collected.segments }])
  yield* observe("meridian_freed_bytes", () => [{ value: collected.bytes }])
  yield* observe("meridian_freeing_behind_seconds", () => {
    const nowMs = monotonicMsOf(clock)
    return [{ value: (nowMs - (doneAtMs() ?? nowMs)) / 1_000 }]
  })
  yield* observe("meridian_kept_topic_bytes", () => [
    { value: [...state.keptTopics.values()].reduce((bytes, { topic }) => bytes + sizeOfTopic(topic), 0) }
  ])
})
