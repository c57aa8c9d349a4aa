// Goal: no request creates more partitions than the cluster or one request may, and a refusal names the fix.
// Method: agents in one process with lowered limits. The requests go to an agent that is not the sequencer.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { withLimits } from "../../support/limits.ts"
import { startCluster } from "../cluster.ts"
import { connected } from "../connected-clients.ts"

const { NONE, LEADER_NOT_AVAILABLE, POLICY_VIOLATION } = errorCodes

it.live("topics and partitions are created only up to the limits of the request and of the cluster", () =>
  Effect.gen(function* () {
    yield* withLimits({ partitionsMax: 5, stateGiBMax: 1, partitionsPerRequestMax: 3 })
    const { agents } = yield* startCluster()
    const client = yield* connected(agents[1]!.port)
    const describe = async (topics) =>
      (await client.request(Metadata, 12, { topics, allowAutoTopicCreation: true })).topics
    const named = "abcdefg".split("").map((name) => ({ name, topicId: UUID_ZERO }))
    const counts = async () => {
      const codes = (await describe(named)).map(({ errorCode }) => errorCode)
      return [NONE, LEADER_NOT_AVAILABLE, POLICY_VIOLATION].map((code) => codes.filter((each) => each === code).length)
    }
    yield* Effect.promise(async () => {
      assert.deepStrictEqual(await counts(), [3, 4, 0])
      assert.deepStrictEqual(await counts(), [5, 1, 1])
      assert.deepStrictEqual(await counts(), [5, 0, 2])
      for (const validateOnly of [true, false]) {
        const options = { timeoutMs: 30_000, validateOnly }
        const topic = { name: "z", numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }
        const created = await client.request(CreateTopics, 7, { topics: [topic], ...options })
        const topics = [{ name: "a", count: 2, assignments: null }]
        const grown = await client.request(CreatePartitions, 3, { topics, ...options })
        for (const { errorCode, errorMessage } of [created.topics[0]!, grown.results[0]!]) {
          assert.strictEqual(errorCode, POLICY_VIOLATION)
          assert.include(errorMessage, "give all agents more memory")
        }
      }
      const [{ topicId }] = await describe(named.slice(0, 1))
      assert.lengthOf(await describe(named.map(({ name }) => ({ name, topicId }))), 1, "one id under many names")
    })
  })
)
