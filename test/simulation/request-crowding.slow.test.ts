/**
 * Goal: requests with long lists leave room for the other clients of their agent.
 * Method: clients of the remote region send large requests and a small one at the same time, in simulated time.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { REGIONS } from "./cluster/regions.ts"
import { errorCodesOf } from "./workload/list-cluster.ts"
import { withListCluster } from "./workload/list-requests.ts"
import { createTopicsRequest } from "./workload/topics.ts"

it(
  "eight large admin requests neither fail each other nor a transactional producer",
  () =>
    withListCluster(200, async (cluster) => {
      const creations = cluster.namesOf("admin", 8).map((prefix) => {
        const client = cluster.clientIn(REGIONS[2])
        const topics = cluster.namesOf(prefix).map((name) => ({ name, partitions: 1 }))
        return [client, client.ask(CreateTopics, 7, createTopicsRequest(topics))] as const
      })
      const producer = cluster.clientIn(REGIONS[2])
      const init = producer.ask(InitProducerId, 4, { transactionalId: "producer", transactionTimeoutMs: 60_000 })
      const responses = cluster.complete<{ answer: unknown }>([...creations, [producer, Effect.delay(init, 150)]])
      const failures = responses.map(({ answer }) => errorCodesOf(answer).filter(Boolean).length)
      assert.deepEqual(failures, Array(9).fill(0))
    }),
  60_000
)
