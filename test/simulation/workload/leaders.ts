/** Makes a client follow the leader of a local topic, as Kafka's clients do after NOT_LEADER_OR_FOLLOWER. */
import { Effect, Result } from "effect"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { type PartitionTruth } from "../checkers/truth.ts"
import { isHostOf } from "../cluster/regions.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { isPinned } from "../placements/residency.ts"
import { type Actor } from "./actor.ts"
import { type Session } from "./client.ts"

/**
 * Ends the session, whose agent has refused a request for the partition. The next session goes to the leader that this
 * agent reports. If the topic has never been local, any agent can serve it, and the client tries the next one in its
 * list.
 */
export const followLeader = Effect.fnUntraced(function* (
  { name, world, client }: Actor,
  session: Session,
  { topic, partition }: PartitionTruth
) {
  if (!topic.placements.wasEverLocal) return yield* client.leave(session)
  const body = { topics: [{ name: topic.name, topicId: UUID_ZERO }], allowAutoTopicCreation: false }
  const sent = yield* Effect.result(client.request(session, Metadata, 12, body))
  if (Result.isFailure(sent)) return
  const { brokers, topics } = sent.success
  const leaderId = topics[0]!.partitions.find(({ partitionIndex }) => partitionIndex === partition)?.leaderId
  const leader = brokers.find(({ nodeId }) => nodeId === leaderId)
  world.trace.add(name, () => `${session.agent} reports ${leader?.host ?? "no agent"} as leader of ${topic.name}`)
  if (leader !== undefined && isPinned(topic.name) && !isHostOf(topic.placements.region!, leader.host)) {
    const facts = { topic: topic.name, agent: session.agent, leader: leader.host }
    throw new CheckFailed("resident", "the leader of a pinned topic is in another region", facts)
  }
  yield* client.leave(session, leader)
})
