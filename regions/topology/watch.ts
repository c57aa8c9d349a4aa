/**
 * Polls the topology file. File system events would miss changes on mounted volumes, and the swap of symbolic links by
 * which Kubernetes updates a file.
 *
 * A single read may see a half-written file, so the agent acts on a change only when the next read finds the same
 * content. If the file cannot be used, the agent logs the reason once, and reports the reason in its status until the
 * file is fixed.
 */
import { Effect } from "effect"
import { pauseAfter } from "#core/model/backoff.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { judge, movesOnlyDatabase, type Verdict, type TopologyFile } from "./change.ts"
import { topologyLimits } from "./limits.ts"
import { type RestartTurns } from "./restart-turns.ts"
import { type PlaceFlags, type Topology } from "./topology.ts"
import { logEvent } from "#core/telemetry/log-events.ts"

interface WatchOptions {
  /** Reads the current file. */
  readonly read: Effect.Effect<TopologyFile, { readonly message: string }>
  /** The agent's region and zone. */
  readonly place: PlaceFlags
  readonly turns: Pick<RestartTurns, "isMine">
  /** Whether the agent has ever been ready. */
  readonly hasWorked: () => boolean
  /** See replication/buckets/known-buckets.ts. */
  readonly buckets: {
    readonly lackedBy: (topology: Topology) => string | undefined
    readonly note: Effect.Effect<boolean>
  }
}

/** A topology with which the agent failed to start. */
interface Failed {
  readonly form: string
  readonly why: string
  /** The number of consecutive failed starts. */
  readonly attempts: number
  /**
   * The time of the next attempt to start with this topology. `Infinity` means that the agent waits for a different
   * file.
   */
  readonly retryAtMs: number
}

const RETRY = { firstMs: topologyLimits.topologyRetryMs, maxMs: topologyLimits.topologyRetryMaxMs }

export class TopologyWatch {
  readonly #options: WatchOptions
  #failed: Failed | undefined
  #refusedWhy: string | undefined
  #waitingSinceMs: number | undefined

  constructor(options: WatchOptions) {
    this.#options = options
  }

  /** Whether the agent has read a changed topology, and is waiting for its turn in the rolling restart. */
  readonly isWaiting = (): boolean => this.#waitingSinceMs !== undefined

  /** Returns the reason why the agent cannot use the current file. */
  readonly refusedWhy = (): string | undefined => this.#refusedWhy

  /**
   * Records that the agent failed to start with this file. If an operator has to fix something (exit code 2), the file
   * is not tried again until it changes. Otherwise a dependency may have been down, so it is retried with backoff.
   */
  readonly noteFailed = Effect.fnUntraced(function* (
    this: TopologyWatch,
    { form }: Pick<TopologyFile, "form">,
    { message, exitCode }: { readonly message: string; readonly exitCode: 1 | 2 }
  ) {
    const attempts = this.#failed?.form === form ? this.#failed.attempts + 1 : 1
    const pauseMs = exitCode === 2 ? Number.POSITIVE_INFINITY : pauseAfter(attempts, RETRY)
    const next =
      pauseMs === Number.POSITIVE_INFINITY
        ? "fix the file, or restart the agent"
        : `it tries again after ${pauseMs / 60_000} min, or when the file changes`
    const refusedWhy = `the agent could not start with it: ${message}; ${next}`
    this.#failed = { form, why: refusedWhy, attempts, retryAtMs: (yield* monotonicMs) + pauseMs }
    this.#refusedWhy = refusedWhy
  })

  /** Records that the agent became ready with this file. */
  noteWorked({ form }: Pick<TopologyFile, "form">): void {
    if (this.#failed?.form === form) this.#failed = undefined
  }

  /** Completes with the changed file when the agent should restart with it. */
  readonly changed = Effect.fnUntraced(function* (
    this: TopologyWatch,
    used: TopologyFile
  ): Effect.fn.Return<TopologyFile> {
    this.#waitingSinceMs = undefined
    let last = "same"
    let isAtRest = true
    while (true) {
      yield* Effect.sleep(isAtRest ? topologyLimits.topologyCheckMs : topologyLimits.topologyRecheckMs)
      const verdict = yield* this.#look(used)
      const found = keyOf(verdict)
      const isConfirmed = found === last
      last = found
      isAtRest = isConfirmed && verdict.kind !== "changed"
      if (!isConfirmed) continue
      yield* this.#noteRefusal(verdict)
      if (verdict.kind !== "changed") this.#waitingSinceMs = undefined
      else {
        this.#waitingSinceMs ??= yield* monotonicMs
        const { turns, buckets } = this.#options
        if (!(yield* turns.isMine(this.#waitingSinceMs))) continue
        // The note needs the database, which the agent may be able to reach only with the new file.
        if (movesOnlyDatabase(used, verdict.file) || (yield* buckets.note)) return verdict.file
      }
    }
  })

  readonly #look = Effect.fnUntraced(function* (this: TopologyWatch, used: TopologyFile): Effect.fn.Return<Verdict> {
    const { read, place, hasWorked, buckets } = this.#options
    const nowMs = yield* monotonicMs
    const failed = this.#failed !== undefined && nowMs < this.#failed.retryAtMs ? this.#failed : undefined
    const known = { used, failed, place, hasWorked: hasWorked(), lackedBy: buckets.lackedBy }
    return judge(known, yield* Effect.catch(read, ({ message }) => Effect.succeed(message)))
  })

  #noteRefusal(verdict: Verdict): Effect.Effect<void> {
    const why = verdict.kind === "refused" ? verdict.why : undefined
    if (why === this.#refusedWhy) return Effect.void
    this.#refusedWhy = why
    if (why !== undefined) return logEvent("topology.rejected", { why })
    const isRetry = verdict.kind === "changed" && verdict.file.form === this.#failed?.form
    return logEvent(isRetry ? "topology.retrying" : "topology.valid_again")
  }
}

const keyOf = (verdict: Verdict): string => {
  if (verdict.kind === "same") return verdict.kind
  return `${verdict.kind} ${verdict.kind === "refused" ? verdict.why : verdict.file.form}`
}
