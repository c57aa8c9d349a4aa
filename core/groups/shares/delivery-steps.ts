/**
 * Commits the settlements and acquisitions of all of an agent's share sessions, in order.
 *
 * Steps that are added before a `flush` share one command, so an acknowledgement and the next fetch cost one commit. Only a few
 * commands are in flight, so any number of consumers leaves room for the commits of producers.
 */
import { Deferred, Effect, Exit } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { acquisitionBytesMax, settlementBytesMax } from "#core/log/features/shares/delivery-rules.ts"
import { type Acquisition, type Settlement, type SettlementResult } from "#core/log/features/shares/format.ts"
import { shareLimits } from "./limits.ts"

/** An acquisition is `settled` once it has been decided. After `unknown`, the step may still take effect. */
export type StepResult = SettlementResult | "unknown"

type Step = Settlement | Acquisition

interface Queued {
  readonly step: Step
  readonly result: Deferred.Deferred<StepResult>
}

export type Fork = (effect: Effect.Effect<void>) => void

/** What the classes of this folder need from their agent. */
export interface ShareParts {
  readonly log: CommitLog["Service"]
  readonly nowMs: () => number
  readonly fork: Fork
}

export class DeliverySteps {
  readonly #log: Pick<CommitLog["Service"], "submit">
  readonly #fork: Fork
  readonly #queued: Array<Queued> = []
  #inFlight = 0

  constructor(log: Pick<CommitLog["Service"], "submit">, fork: Fork) {
    this.#log = log
    this.#fork = fork
  }

  /** Queues the step at once, and returns an effect that waits for its result. Interrupting that cancels nothing. */
  add(step: Step): Effect.Effect<StepResult> {
    if (this.#queued.length >= shareLimits.shareStepsQueued) return Effect.succeed("unknown")
    const result = Deferred.makeUnsafe<StepResult>()
    this.#queued.push({ step, result })
    return Deferred.await(result)
  }

  flush(): void {
    while (this.#queued.length > 0 && this.#inFlight < shareLimits.shareCommandsInFlight) {
      let count = 0
      let bytes = 0
      while (count < this.#queued.length && bytes < shareLimits.shareCommandBytes)
        bytes += bytesMaxOf(this.#queued[count++]!.step)
      this.#inFlight++
      this.#fork(this.#commit(this.#queued.splice(0, count)))
    }
  }

  #commit(batch: ReadonlyArray<Queued>): Effect.Effect<void> {
    const steps = batch.map(({ step }) => step)
    const settlements = steps.filter((step) => "ranges" in step)
    const acquisitions = steps.filter((step) => "partitions" in step)
    return Effect.map(Effect.exit(this.#log.submit({ kind: "deliver-shares", settlements, acquisitions })), (exit) => {
      this.#inFlight--
      this.flush()
      let at = 0
      for (const { step, result } of batch) {
        const decided = Exit.isFailure(exit) ? "unknown" : "ranges" in step ? exit.value.results[at++]! : "settled"
        Deferred.doneUnsafe(result, Effect.succeed(decided))
      }
    })
  }
}

const bytesMaxOf = (step: Step): number => ("ranges" in step ? settlementBytesMax(step) : acquisitionBytesMax(step))
