/** Checks what an agent reports about forwarded writes: to the log, to operators, and before a mirror is applied. */
import { Effect } from "effect"
import { assert, it } from "@effect/vitest"
import { type Cluster } from "#core/client/cluster.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { forwardLimits } from "#replication/mirror/forward/limits.ts"
import { ProducerClaims } from "#replication/mirror/forward/forwarding.ts"
import { ForwardTally } from "#replication/mirror/forward/reports.ts"
import { findMissingWritePermissions } from "#replication/mirror/source/write-permission.ts"
import { batchOf, TOPIC } from "../../../log/log-builders.ts"

const batchFrom = (principal: string, summary = batchOf({ offsetCount: 3 })): SegmentBatch => ({
  topicId: TOPIC,
  partition: 0,
  timestampType: "create",
  batch: Buffer.alloc(100),
  summary,
  sender: { principal, clientId: "app", peer: "127.0.0.1:50000" }
})

it("the report counts forwarded writes by topic and principal, and forgets the least recent writers", () => {
  const tally = new ForwardTally()
  for (let other = 0; other < forwardLimits.forwardWritersReported; other++)
    tally.addForwarded("logs", batchFrom(`User:${other}`), 1)
  for (const atMs of [2, 3]) tally.addForwarded("orders", batchFrom("User:shop"), atMs)
  const { writers, records } = tally.report(0)
  assert.strictEqual(records, 3 * (forwardLimits.forwardWritersReported + 2))
  assert.lengthOf(writers, forwardLimits.forwardWritersReported)
  const shop = { topic: "orders", principal: "User:shop", clientId: "app", records: 6, bytes: 200, lastAtMs: 3 }
  assert.deepStrictEqual(writers.at(-1), shop)
})

it("the first of several failures is logged and reported, and the report recovers by itself", () => {
  const tally = new ForwardTally()
  assert.deepStrictEqual(
    [undefined, "cause", "effect"].map((problem) => tally.addFailed(problem, 0)),
    [false, true, false]
  )
  assert.include(tally.report(1), { problem: "cause", failedBatches: 3 })
  assert.isUndefined(tally.report(forwardLimits.forwardProblemMs).problem)
})

it.effect("an agent claims each forwarded producer whose principal the log does not know", () =>
  Effect.gen(function* () {
    const claims = new ProducerClaims()
    const partition = {
      producers: new Map([
        [1, { owner: 9 }],
        [2, { owner: undefined }]
      ])
    } as never
    for (const producerId of [1, 2, 3, 3]) claims.add(partition, batchFrom("", batchOf({ producerId, owner: 9 })))
    claims.add(partition, batchFrom("", batchOf({ producerId: 4 })))
    const claimed: Array<ReadonlyArray<number>> = []
    const submit = (command) => Effect.sync(() => claimed.push(command.claims.map(({ producerId }) => producerId)))
    yield* claims.start({ submit } as never)
    yield* Effect.yieldNow
    assert.deepStrictEqual(claimed, [[2, 3]])
  })
)

it.effect("the check of the write permission names the denied topics and IdempotentWrite", () =>
  Effect.gen(function* () {
    const sourceWith = (codes: Record<string, number>) =>
      ({
        viewAfter: () => Effect.succeed({}),
        request: (_broker, { body: { topicData } }) =>
          Effect.succeed({
            responses: topicData.map(({ name }) => {
              const errorCode = codes[name] ?? errorCodes.UNKNOWN_TOPIC_OR_PARTITION
              return { name, partitionResponses: [{ errorCode }] }
            })
          })
      }) as Cluster
    const check = (codes: Record<string, number>) => findMissingWritePermissions(sourceWith(codes), ["c", "b", "a"])
    const { TOPIC_AUTHORIZATION_FAILED: denied, CLUSTER_AUTHORIZATION_FAILED: clusterDenied } = errorCodes
    const prefix = "the mirror's user cannot write to the source: allow it"
    assert.deepStrictEqual(yield* check({}), [])
    assert.deepStrictEqual(yield* check({ a: denied, c: denied }), [`${prefix} Write on topics a, c`])
    assert.deepStrictEqual(yield* check({ a: clusterDenied }), [`${prefix} IdempotentWrite on the cluster`])
  })
)
