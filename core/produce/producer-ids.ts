/**
 * Allocates producer ids for this agent's clients, from blocks that the commit log reserves. An id is never issued
 * twice in a cluster.
 */
import { Effect, Semaphore } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { isAmbiguousId } from "#core/log/state/producer-id-ranges.ts"

export interface ProducerIds {
  readonly next: Effect.Effect<number, CommitLogError>
}

export const makeProducerIds = (log: CommitLog["Service"]): Effect.Effect<ProducerIds> =>
  Effect.gen(function* () {
    const oneAtATime = yield* Semaphore.make(1)
    let next = 0
    let end = 0
    const take = Effect.gen(function* () {
      // A block from before an upgrade is dropped, because a source may issue the same ids.
      if (next === end || isAmbiguousId(log.state, next)) {
        const block = yield* log.submit({ kind: "allocate-producer-ids" })
        next = block.first
        end = block.first + block.count
      }
      return next++
    })
    return { next: oneAtATime.withPermits(1)(take) }
  })
