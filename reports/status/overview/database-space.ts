/**
 * Tracks whether the metadata database has disk space. A database on a full disk still serves reads, and accepts small
 * writes for a while.
 *
 * Every database write of the agent serves as a test. After a write fails for lack of space, the database is considered
 * full until the same operation succeeds, or until the agent can write an index page as a test. The test page is needed
 * because the agent may have nothing else to write.
 */
import { randomBytes } from "node:crypto"
import { Effect, Exit, Option, type Scope } from "effect"
import { causeText } from "#core/model/text/cause-text.ts"
import { limits } from "#core/model/limits.ts"
import { MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { statusLimits } from "../limits.ts"
import { logEvent } from "#core/telemetry/log-events.ts"

/**
 * The topic id of the index page that is written to test for disk space. No real topic has this id, because real ids
 * are random.
 */
const NO_TOPIC = "1".padStart(32, "0")

export class DatabaseSpace {
  /** The errors of the operations that failed for lack of space and have not succeeded since. */
  private readonly failures = new Map<string, string>()
  private failedAtMs = 0
  private isLogged = false

  /** Returns the latest error, or undefined if the database is not known to be full. */
  readonly fullWhy = (): string | undefined => [...this.failures.values()].at(-1)

  /** Must be called at the end of each database call. */
  readonly ended = (operation: string, exit: Exit.Exit<unknown, unknown>): Effect.Effect<void> => {
    if (Exit.isSuccess(exit)) {
      this.failures.delete(operation)
      return Effect.void
    }
    const error = Option.getOrUndefined(Exit.findErrorOption(exit))
    if (!(error instanceof MetadataError) || error.reason !== "StorageFull") return Effect.void
    return Effect.map(monotonicMs, (nowMs) => {
      this.failures.set(operation, causeText(error.cause))
      this.failedAtMs = nowMs
    })
  }

  /** Logs when the database becomes full, and detects when it has space again. */
  startWatching(store: Store, nodeId: number): Effect.Effect<void, never, Scope.Scope> {
    const check = Effect.gen({ self: this }, function* () {
      yield* this.logChange
      const nowMs = yield* monotonicMs
      if (this.failures.size === 0 || nowMs - this.failedAtMs < statusLimits.databaseFullBelievedMs) return
      if (yield* hasSpace(store, nodeId)) this.failures.clear()
      else this.failedAtMs = nowMs
    })
    return startBackgroundTask({ work: check, pauseMs: statusLimits.readinessProbeMs, pausesFirst: true })
  }

  private readonly logChange: Effect.Effect<void> = Effect.suspend(() => {
    const why = this.fullWhy()
    if ((why !== undefined) === this.isLogged) return Effect.void
    this.isLogged = !this.isLogged
    return why === undefined ? logEvent("database.no_longer_full") : logEvent("database.full", { why })
  })
}

/**
 * The store for test writes. Its calls must not be reported to `DatabaseSpace.ended`, because a test write says nothing
 * about the agent's own writes.
 */
type Store = Pick<MetadataStore["Service"], "writeIndexPages" | "deleteIndexPages">

const hasSpace = (store: Store, partition: number): Effect.Effect<boolean> => {
  const place = { topicId: NO_TOPIC, partition, baseOffset: 0, nextOffset: 1, maxTimestampMs: 0 }
  // The bytes are random so that the database cannot compress them.
  const page = { ...place, page: randomBytes(limits.indexPageBytesMax) }
  return store
    .writeIndexPages([page])
    .pipe(
      Effect.andThen(Effect.ignore(store.deleteIndexPages(NO_TOPIC))),
      Effect.timeout(limits.metadataHungMs),
      Effect.match({ onSuccess: () => true, onFailure: () => false })
    )
}
