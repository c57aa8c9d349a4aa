/**
 * Finds out which topic a request has reached, if the request identified it only by name. Topic ids are not reused, so a
 * broker that still reports the expected id after its response has not used a recreated topic.
 */
import { Deferred, Effect, Semaphore } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type Address } from "./address-book.ts"
import { type ClientError } from "./client-error.ts"
import { type Cluster, metadataOf } from "./cluster.ts"
import { clientLimits } from "./limits.ts"

/** The ids by topic name. A missing topic has UUID_ZERO. */
export type TopicIds = ReadonlyMap<string | null, Uuid>

export const readTopicIds = (
  cluster: Cluster,
  broker: Address,
  names: ReadonlySet<string>
): Effect.Effect<TopicIds, ClientError> => {
  if (names.size === 0) return Effect.succeed(new Map())
  return Effect.map(
    cluster.request(broker, metadataOf(names)),
    ({ topics }) => new Map(topics.map(({ name, topicId }) => [name, topicId]))
  )
}

/** Returns the ids that the topics have at some moment after the call. A missing topic has UUID_ZERO. */
export type ReadTopicIds = (topics: ReadonlyArray<string>) => Effect.Effect<TopicIds, ClientError>

interface Query {
  readonly names: Set<string>
  readonly ids: Deferred.Deferred<TopicIds, ClientError>
}

/** Checks the responses of one broker. All responses that arrive during one Metadata request share the next one. */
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
    yield* Effect.all([Deferred.complete(ids, read), Effect.sleep(clientLimits.topicIdCheckMs)], { concurrency: 2 })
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
