/**
 * Goal: the drill's workers find lost jobs, say why they cannot run, and leave no share group behind.
 * Method: three agents in this process. test/drill has the whole drill, with an outage.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { changeAcls } from "#core/security/authorization/acl-store.ts"
import { createTopic } from "#core/client/admin/topics.ts"
import { retrying } from "#core/client/leaders.ts"
import { makeProducer } from "#core/client/producer.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { connectCluster } from "../../../bin/commands/drill/load.ts"
import { shareGroupProblemsOf } from "../../../bin/commands/drill/report.ts"
import { startShareGroup } from "../../../bin/commands/drill/share-group.ts"
import { aclOf } from "../../samples/acls.ts"
import { untilEffect } from "../../support/until.ts"
import { startCluster } from "../cluster.ts"

const [topic, WAIT_MS] = ["meridian-drill-1", 60_000]

const start = Effect.fnUntraced(function* (options: Parameters<typeof startCluster>[0]) {
  const { agents } = yield* startCluster(options)
  const regions = agents.map(({ region, port }) => ({ name: region, bootstrap: [{ host: "127.0.0.1", port }] }))
  const connect = connectCluster(regions[0]!, { kind: "consumer" })
  const screen = { now: () => performance.now(), report: () => {} }
  return { agents, regions, connect, steady: yield* connect, screen, topic }
})

it.live("the workers run only with the permission to delete their group, and find the jobs that it skips", () =>
  Effect.gen(function* () {
    const options = yield* start({
      settings: { "acl.mode": "enforce", "super.users": "User:admin", "allow.everyone.if.no.acl.found": true }
    })
    const { agents, steady } = options
    const { log } = agents[0]!
    const { shares } = log.state
    const catchUp = Effect.forEach(agents, (agent) => agent.log.barrier)
    const allow = (operation: string) =>
      Effect.andThen(
        changeAcls(log, { create: [aclOf(`Allow ANONYMOUS ${operation} Group meridian-drill-+`)] }),
        catchUp
      )
    yield* createTopic(steady, { name: topic, partitions: 3 }, WAIT_MS)
    const records = Array.from({ length: 5 }, () => ({ key: null, value: Buffer.from("job") }))
    yield* makeProducer(steady).produce({ topic, partition: 1, records, timestampMs: Date.now() })
    const topics = [{ name: topic, partitions: [{ partitionIndex: 1, offset: 2 }] }]
    yield* retrying(steady, { operation: "DeleteRecords", timeoutMs: WAIT_MS }, ({ from }) =>
      steady.request(from, { api: DeleteRecords, body: { topics, timeoutMs: WAIT_MS } })
    )

    yield* allow("Read")
    const { why } = yield* Effect.flatten(startShareGroup(options))
    assert.match(why, /needs Read and Delete .*GROUP_AUTHORIZATION_FAILED/)
    assert.isEmpty(shares.groups())

    yield* allow("Delete")
    const joined = untilEffect("all workers have joined", () => shares.groups()[0]?.members.length === 3)
    const report = yield* Effect.scoped(Effect.flatten(Effect.tap(startShareGroup(options), joined)))
    assert.deepStrictEqual(shareGroupProblemsOf(report), ["share group: 2 jobs lost"])
    assert.strictEqual(report.jobs.accepted + report.jobs.unconfirmed, 3)
    yield* catchUp
    assert.isEmpty(shares.groups())
  }).pipe(Effect.provide(TcpConnector.layer))
)
