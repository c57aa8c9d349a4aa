/**
 * Finds out which topic a request has reached, if the request identified it only by name. Topic ids are not reused, so a
 * broker that still reports the expected id after its response has not used a recreated topic.
 */
import { Effect } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { type Address } from "./address-book.ts"
import { type ClientError } from "./client-error.ts"
import { type Cluster } from "./cluster.ts"

/** The ids by topic name. A missing topic has UUID_ZERO. */
export type TopicIds = ReadonlyMap<string | null, Uuid>

export const readTopicIds = (
  cluster: Cluster,
  broker: Address,
  names: ReadonlySet<string>
): Effect.Effect<TopicIds, ClientError> => {
  if (names.size === 0) return Effect.succeed(new Map())
  const body = { topics: Array.from(names, (name) => ({ name })), allowAutoTopicCreation: false }
  return Effect.map(
    cluster.request(broker, { api: Metadata, body, items: names.size }),
    ({ topics }) => new Map(topics.map(({ name, topicId }) => [name, topicId]))
  )
}
