/**
 * Confirms that a broker has appended batches to the intended topics, if the request could identify them only by name.
 *
 * A recreated topic accepts such batches, but the mirror never copies them. All responses that arrive during one
 * Metadata request share the next one.
 */
import { Deferred, Effect, Semaphore } from "effect"
import { type Address } from "#core/client/address-book.ts"
import { type ClientError } from "#core/client/client-error.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { readTopicIds, type TopicIds } from "#core/client/topic-ids.ts"
import { forwardLimits } from "./limits.ts"

/** Returns the ids that the topics have at some moment after the call. A missing topic has UUID_ZERO. */
export type ReadTopicIds = (topics: ReadonlyArray<string>) => Effect.Effect<TopicIds, ClientError>

interface Query {
  readonly names: Set<string>
  readonly ids: Deferred.Deferred<TopicIds, ClientError>
}

export const makeTopicIdReader = (
  source: Cluster,
  broker: Address,
  fork: (effect: Effect.Effect<void>) => void
): ReadTopicIds => {
  const oneAtATime = Semaphore.makeUnsafe(1)
  let next: Query | undefined
  const send = Effect.fnUntraced(function* ({ names, ids }: Query) {
    next = undefined
    const read = readTopicIds(source, broker, names)
    yield* Effect.all([Deferred.complete(ids, read), Effect.sleep(forwardLimits.forwardIdCheckMs)], { concurrency: 2 })
  })
  return (topics) =>
    Effect.suspend(() => {
      const isNew = next === undefined
      const query: Query = (next ??= { names: new Set(), ids: Deferred.makeUnsafe() })
      for (const name of topics) query.names.add(name)
      if (isNew) fork(oneAtATime.withPermits(1)(send(query)))
      return Deferred.await(query.ids)
    })
}
