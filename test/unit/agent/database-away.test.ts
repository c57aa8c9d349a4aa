/**
 * Goal: while the database does not answer, clients get errors that they retry. Many errors that may be
 * repeated end a client for good where its protocol has not foreseen them.
 * Method: handlers over a log that is away. The codes are those that the Java client and librdkafka know there.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { MetadataCache } from "#core/agent/metadata-cache.ts"
import { type AgentServices } from "#core/agent/handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { metadata } from "#core/agent/handlers/03-metadata.ts"
import { offsetCommitApi } from "#core/agent/handlers/08-offset-commit.ts"
import { offsetFetch } from "#core/agent/handlers/09-offset-fetch.ts"
import { listGroupsApi } from "#core/agent/handlers/16-list-groups.ts"
import { initProducerId } from "#core/agent/handlers/22-init-producer-id.ts"
import { makeProducerIds } from "#core/produce/producer-ids.ts"
import { defaultSettings } from "#core/config/settings.ts"
import { type ActingCoordinator } from "#core/groups/coordinator/acting-coordinator.ts"
import { type CommitLog, unavailable } from "#core/log/commit-log.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type Metadata } from "#core/protocol/api/03-metadata.ts"
import { type OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { type InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseInput } from "#core/protocol/schema.ts"
import { stateWithTopic } from "../log/log-builders.ts"
import { fetchFrame, makeFetchAgent, partitionsAt, readAnswer, TOPIC_ID } from "../fetch/fetch-agent.ts"
import { fixedRoutes, NO_SPREADING } from "../../fakes/fixed-routes.ts"

const away = Effect.fail(unavailable("indefinite", "away"))
const log = { state: stateWithTopic(), barrier: away } as unknown as CommitLog["Service"]
const REPLICAS = { nodeIds: [1], inSync: [1], offline: [] }
const context = { apiVersion: 4, listener: "kafka", history: {} } as unknown as RequestContext

describe("while the database is away", () => {
  it.effect("a consumer is sent to another agent where this one does not know the topic", () =>
    Effect.gen(function* () {
      const agent = makeFetchAgent(1)
      agent.database.isAway = true
      const unknown = partitionsAt([0, 0]).map((topic) => ({ ...topic, topicId: TOPIC_ID.replaceAll("a", "b") }))
      for (const topics of [partitionsAt([0, 7]), partitionsAt([1, 0]), unknown]) {
        const answer = readAnswer(
          yield* agent.dispatch(fetchFrame({ sessionId: 0, sessionEpoch: -1, topics, maxWaitMs: 0 }))
        )
        assert.strictEqual(answer.responses[0]!.partitions[0]!.errorCode, errorCodes.NOT_LEADER_OR_FOLLOWER)
      }
    })
  )

  it.effect("an idempotent producer waits for its id", () =>
    Effect.gen(function* () {
      const producerIds = yield* makeProducerIds({ submit: () => away } as unknown as CommitLog["Service"])
      const request = { transactionalId: null, transactionTimeoutMs: 0, producerId: -1, producerEpoch: -1 }
      const answer = yield* initProducerId.make({ producerIds } as AgentServices)(request as never, context)
      const { errorCode } = answer as ResponseInput<typeof InitProducerId>
      assert.strictEqual(errorCode, errorCodes.COORDINATOR_LOAD_IN_PROGRESS)
    })
  )

  it.effect("a producer to a topic that does not exist yet retries", () =>
    Effect.gen(function* () {
      const broker = { nodeId: 1, host: "here", port: 9092, rack: null }
      const services = {
        log: { state: stateWithTopic(), barrier: Effect.void, submit: () => away },
        cluster: {
          leaderOf: () => broker,
          ...fixedRoutes(
            () => [broker],
            () => REPLICAS
          )
        },
        spreading: NO_SPREADING,
        metadataCache: new MetadataCache(),
        checkName: () => Effect.undefined,
        entropy: { uuid: () => "0".repeat(32) },
        settings: defaultSettings
      } as unknown as AgentServices
      const request = { topics: [{ name: "new", topicId: UUID_ZERO }], allowAutoTopicCreation: true }
      const answer = yield* metadata.make(services)(request as never, context)
      const [topic] = (answer as ResponseInput<typeof Metadata>).topics
      assert.strictEqual(topic!.errorCode, errorCodes.LEADER_NOT_AVAILABLE)
    })
  )

  it.effect("a member that asks for its offsets looks for the coordinator again", () =>
    Effect.gen(function* () {
      const fetch = offsetFetch.make({ log } as AgentServices)
      const groups = [{ groupId: "g", memberId: null, memberEpoch: -1, topics: null }]
      const answer = yield* fetch({ groups } as never, { apiVersion: 8 } as RequestContext)
      assert.deepStrictEqual(
        (answer as ResponseInput<typeof OffsetFetch>).groups!.map(({ errorCode }) => errorCode),
        [errorCodes.NOT_COORDINATOR]
      )
    })
  )

  it.effect("so does one that commits for a topic that is not known yet", () =>
    Effect.gen(function* () {
      const topics = [{ name: "new", topicId: UUID_ZERO, partitions: [{ partitionIndex: 0 }] }]
      const client = { apiVersion: 9, clientId: "c", clientHost: "" }
      const answer = yield* offsetCommitApi.handle({ topics } as never, { log } as ActingCoordinator, client)
      assert.strictEqual(answer.topics![0]!.partitions![0]!.errorCode, errorCodes.COORDINATOR_NOT_AVAILABLE)
    })
  )

  it.effect("a client that lists groups retries", () =>
    Effect.gen(function* () {
      const coordinator = { confirmCurrent: Effect.succeed(false) } as ActingCoordinator
      const client = { apiVersion: 5, clientId: "c", clientHost: "" }
      const answer = yield* listGroupsApi.handle({ statesFilter: [], typesFilter: [] }, coordinator, client)
      assert.strictEqual(answer.errorCode, errorCodes.COORDINATOR_NOT_AVAILABLE)
    })
  )
})
