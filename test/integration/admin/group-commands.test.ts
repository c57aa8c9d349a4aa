// Goal: `meridian group` finds the client that holds a group back, and changes only the offsets that it lists.
// Method: the commands run in this process against one cluster, with a short window. Members join with raw requests.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { vi } from "vitest"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { encodeAssignment, encodeSubscription } from "#core/protocol/consumer-protocol.ts"
import { createAcls } from "#core/client/admin/acls.ts"
import { remove, reset } from "../../../bin/commands/group/change.ts"
import { describe, list } from "../../../bin/commands/group/show.ts"
import { withAdmin } from "../../../bin/commands/shared/admin-client.ts"
import { WantsJson } from "../../../bin/commands/shared/output.ts"
import { withLimits } from "../../support/limits.ts"
import { until } from "../../support/until.ts"
import { startCluster } from "../cluster.ts"
import { connected } from "../connected-clients.ts"
import { beginTransaction, endTransaction, produce } from "../requests.ts"
import { startShareGroup } from "../share-requests.ts"

const WINDOW_MS = 50

/** Returns what a command prints, followed by its exit code and message if it fails. */
const outputOf = async (command): Promise<string> => {
  let text = ""
  const spy = vi.spyOn(process.stdout, "write").mockImplementation((chunk, done) => ((text += chunk), done(), true))
  const failure = await Effect.runPromise(
    Effect.match(command, { onSuccess: () => "", onFailure: ({ exitCode, message }) => `exit ${exitCode}: ${message}` })
  ).finally(() => spy.mockRestore())
  return text.replaceAll(/ +/g, " ") + failure
}

const start = Effect.gen(function* () {
  yield* withLimits({ windowMs: WINDOW_MS })
  const { agents } = yield* startCluster({
    settings: { "group.initial.rebalance.delay.ms": 0, "acl.mode": "enforce", "allow.everyone.if.no.acl.found": true }
  })
  const client = yield* connected(agents[1]!.port)
  const defaults = { bootstrapServer: `127.0.0.1:${agents[1]!.port}`, observeMs: WINDOW_MS, topics: [], dryRun: false }
  const run = (command, name: string, flags = {}) => outputOf(command({ ...defaults, name, ...flags }))
  const json = async (command, name: string) =>
    JSON.parse(await outputOf(Effect.provideService(command({ ...defaults, name }), WantsJson, true)))
  const offsetsOf = async (name: string) =>
    (await json(describe, name)).partitions
      .map(({ topic, partition, offset }) => `${topic}/${partition} ${offset}`)
      .sort()
  const accepted = (api, version: number, body) =>
    until("the coordinator accepts it", async () => {
      const response = await client.request(api, version, body)
      return response.errorCode === 0 ? response : undefined
    })
  // The records of orders/0 have the timestamps 1,000 to 10,000. orders/1 is empty.
  yield* Effect.promise(async () => {
    await client.createTopic("orders", { partitions: 2, configs: { "retention.ms": "-1" } })
    for (let second = 1; second <= 10; second++) await produce(client, "orders", batchAt(second * 1_000))
  })
  return { defaults, client, run, json, offsetsOf, accepted }
})

const batchAt = (timestampMs: number) => ({ records: [{ timestampMs, key: null, value: Buffer.from("v") }] })

const story = (tell) => () => Effect.flatMap(start, (parts) => Effect.promise(() => tell(parts)))

const joinClassic = async (accepted, groupId: string, topic: string, partitions: ReadonlyArray<number>, ...others) => {
  const protocols = [{ name: "range", metadata: encodeSubscription(0, { topics: [topic, ...others] }) }]
  const timeouts = { sessionTimeoutMs: 60_000, rebalanceTimeoutMs: 60_000 }
  const { memberId, generationId } = await accepted(JoinGroup, 3, {
    groupId,
    memberId: "",
    protocolType: "consumer",
    protocols,
    ...timeouts
  })
  const sync = (more = []) => {
    const assignment = encodeAssignment(0, { assignedPartitions: [{ topic, partitions }, ...more] })
    return accepted(SyncGroup, 2, { groupId, memberId, generationId, assignments: [{ memberId, assignment }] })
  }
  return { memberId, generationId, sync }
}

it.live(
  "describe names the owner of a stalled partition, and its commands skip the record once the member has left",
  story(async ({ client, run, json, offsetsOf, accepted }) => {
    const name = "ship ping"
    const { memberId, generationId, sync } = await joinClassic(accepted, name, "orders", [0, 1])
    assert.include(await run(describe, name), "group ship ping: rebalancing.")
    await sync()
    const started = await run(describe, name)
    assert.match(started, /^group ship ping: no offset yet\..*^orders 0 none 10 up to 10 no offset yet /ms)
    assert.notMatch(started, /stalled|group reset|topic consume/)
    assert.include(await run(list, name), "ship ping classic no offset yet 1 up to 10 - -")
    const topics = [{ name: "orders", partitions: [{ partitionIndex: 0, committedOffset: 4, committedMetadata: "" }] }]
    await client.request(OffsetCommit, 5, { groupId: name, memberId, generationIdOrMemberEpoch: generationId, topics })
    assert.match(await run(describe, name, { observeMs: 0 }), /^group ship ping: unknown\.(?!.*group reset)/s)
    const text = await run(describe, name)
    assert.match(text, /^orders 0 4 10 6 stalled \S+ \(127.0.0.1\)\norders 1 none 0 0 caught up /m)
    assert.include(text, "meridian topic consume orders --partition 0 --offset 4 --count 1 --bootstrap-server")
    assert.include(
      text,
      "meridian group reset 'ship ping' --topic orders --partition 0 --to-offset 5 --bootstrap-server"
    )

    await run(reset, "audit", { topics: ["orders"], toEarliest: true, create: "consumer" })
    assert.match(
      await run(list, "*"),
      /^ship ping classic stalled 1 6 orders\/0 \S+ \(127.0.0.1\)\naudit classic no members 0 10 orders\/0 -\n$/m
    )
    assert.lengthOf((await json(list, "a*")).groups, 1)

    const skip = { topics: ["orders"], partition: 0, toOffset: 5 }
    const refusal = /^exit 2: group ship ping has 1 member: \S+ \(127.0.0.1\)/
    for (const dryRun of [true, false]) assert.match(await run(reset, name, { ...skip, dryRun }), refusal)
    for (const flags of [{}, { topics: ["orders"] }]) assert.match(await run(remove, name, flags), refusal)
    await accepted(LeaveGroup, 2, { groupId: name, memberId })
    assert.include(await run(reset, name, skip), "orders 0 4 5 skips 1 offset\n")
    assert.deepEqual(await offsetsOf(name), ["orders/0 5", "orders/1 -1"])
  })
)

it.live(
  "describe suspects the oldest record that waits for a client, and not the partition with the largest lag",
  story(async ({ client, run, accepted }) => {
    await client.createTopic("refunds", { configs: { "retention.ms": "-1" } })
    await produce(client, "refunds", batchAt(2_500))
    await run(reset, "app", { topics: ["refunds"], toEarliest: true, create: "consumer" })
    await run(reset, "app", { topics: ["orders"], partition: 0, toOffset: 3 })
    const stopped = await run(describe, "app")
    assert.include(stopped, "topic consume refunds --partition 0 --offset 0 ")
    const member = await joinClassic(accepted, "app", "orders", [0], "refunds")
    await member.sync([{ topic: "refunds", partitions: [0] }])
    const both = await run(describe, "app")
    assert.match(both, /Any of 2 partitions .*topic consume refunds --partition 0 --offset 0 /s)
    await accepted(LeaveGroup, 2, { groupId: "app", memberId: member.memberId })
    // The client does not own refunds/0, so that record cannot block it.
    await (await joinClassic(accepted, "app", "orders", [0], "refunds")).sync()
    const own = await run(describe, "app")
    assert.include(own, "topic consume orders --partition 0 --offset 3 ")
    assert.notInclude(own, "Any of")
    // Neither a stopped application nor a stall in several partitions points at one record.
    for (const text of [stopped, both, own]) assert.notInclude(text, "group reset")
  })
)

it.live(
  "reset and delete change consumer groups and share groups alike, and refuse what is probably a mistake",
  story(async ({ client, run, json, offsetsOf }) => {
    await startShareGroup(client, "orders")
    for (const create of ["consumer", "share"]) {
      const to = (flags) => run(reset, create, { topics: ["orders"], ...flags })
      const offsetsAfter = async (flags) => (await to(flags), (await offsetsOf(create)).join(", "))
      assert.match(await to({ toEarliest: true }), /^exit 2: group \w+ does not exist.*--create/)
      assert.equal(await offsetsAfter({ toOffset: 3, partition: 0, create }), "orders/0 3")
      assert.match(await to({ shiftBy: 1 }), /^exit 2: --shift-by: the group has no offset in orders\/1/)
      assert.equal(await offsetsAfter({ toLatest: true, dryRun: true }), "orders/0 3")
      assert.equal(await offsetsAfter({ toLatest: true, topics: ["*"] }), "orders/0 10, orders/1 0")
      assert.equal(await offsetsAfter({ shiftBy: -3 }), "orders/0 7, orders/1 0")
      assert.equal(await offsetsAfter({ toTimeMs: 4_500 }), "orders/0 4, orders/1 0")
      assert.equal(await offsetsAfter({ toTimeMs: 99_000 }), "orders/0 10, orders/1 0")
      assert.equal(await offsetsAfter({ toEarliest: true }), "orders/0 0, orders/1 0")
      for (const [flags, message] of [
        [{}, "give exactly one of"],
        [{ toLatest: true, toOffset: 0 }, "give exactly one of"],
        [{ toOffset: 5 }, "orders/1 starts at offset 0, and its next record gets offset 0"],
        [{ toLatest: true, partition: 2 }, "has no partition 2: its last partition is 1"],
        [{ toLatest: true, topics: ["orders", "oders"] }, 'no topic "oders".*did you mean'],
        [{ toLatest: true, topics: ["x*"] }, "no offsets in such a topic"],
        [{ toLatest: true, create: create === "share" ? "consumer" : "share" }, "already exists"]
      ])
        assert.match(await to(flags), new RegExp(`^exit 2: .*${message as string}`))
      assert.include(await run(remove, create, { dryRun: true }), "orders 0 0\norders 1 0\n\nwould delete")
      assert.deepEqual(await offsetsOf(create), ["orders/0 0", "orders/1 0"])
    }
    assert.include(await run(remove, "share", { topics: ["orders"] }), "deleted 2 offsets of group share")
    assert.deepEqual(await offsetsOf("share"), [])
    for (const name of ["consumer", "share"]) await run(remove, name)
    assert.deepEqual(
      (await json(list, "*")).groups.map(({ name }) => name),
      ["workers"]
    )
  })
)

it.live(
  "the lag omits deleted records and trailing markers, and an unsubscribed topic does not stall a group",
  story(async ({ client, run, json, accepted }) => {
    await client.createTopic("ledger")
    const transaction = await beginTransaction(client, "writer", 1, ["ledger"])
    await produce(client, "ledger", { ...batchAt(Date.now()), baseSequence: 0 }, transaction)
    await endTransaction(client, transaction, "committed")
    await run(reset, "app", { topics: ["ledger", "orders"], partition: 0, toOffset: 1, create: "consumer" })
    const topics = [{ name: "orders", partitions: [{ partitionIndex: 0, offset: 7 }] }]
    await client.request(DeleteRecords, 2, { topics, timeoutMs: 10_000 })
    await (await joinClassic(accepted, "app", "ledger", [0])).sync()
    const group = await json(describe, "app")
    assert.include(group, { condition: "caught-up", lag: 3, missedRecords: 6 })
    assert.include(group.partitions[1], { topic: "ledger", offset: 1, endOffset: 2, lag: 0 })
    await run(remove, "app", { topics: ["orders"] })
    assert.include(await json(describe, "app"), { condition: "caught-up", lag: 0 })

    await startShareGroup(client, "orders")
    const member = { memberId: "AAAAAAAAAAAAAAAAAAAAAQ", memberEpoch: 0, subscribedTopicNames: ["orders"] }
    await accepted(ShareGroupHeartbeat, 1, { groupId: "workers", ...member })
    await accepted(ConsumerGroupHeartbeat, 1, {
      groupId: "new",
      ...member,
      rebalanceTimeoutMs: 60_000,
      topicPartitions: []
    })
    assert.match(await run(describe, "workers"), /^orders 0 7 10 3 stalled shared$/m)
    assert.match(await run(describe, "new"), /^orders 0 none 10 up to 3 no offset yet \S+ \(127.0.0.1\)$/m)
    for (const name of ["workers", "new"]) assert.match(await run(remove, name), /^exit 2: .* has 1 member/)
  })
)

it.live(
  "describe skips only a record that it shows, and does not call a group with a hidden topic caught up",
  story(async ({ defaults, client, run, json, accepted }) => {
    await client.createTopic("ledger")
    const startMs = Date.now()
    for (const [index, outcome] of (["committed", "aborted", "committed", "open"] as const).entries()) {
      const transaction = await beginTransaction(client, "writer", 1, ["ledger"])
      await produce(client, "ledger", { ...batchAt(startMs + 10 * index), baseSequence: 0 }, transaction)
      if (outcome !== "open") await endTransaction(client, transaction, outcome)
    }
    const stepsAt = async (toOffset: number, name = "app", ...others) => {
      await run(reset, name, { topics: ["ledger"], toOffset, create: "consumer" })
      const { memberId, sync } = await joinClassic(accepted, name, "ledger", [0], ...others)
      await sync(others.map((topic) => ({ topic, partitions: [0] })))
      const text = await run(describe, name)
      await accepted(LeaveGroup, 2, { groupId: name, memberId })
      return text
    }
    assert.match(await stepsAt(1), /--offset 4 --count 1 .*--to-offset 5 /s)
    // A read_uncommitted consumer is stuck at the aborted record, and must not skip the committed one after it.
    for (const offset of [1, 2])
      assert.match(await stepsAt(offset), /--offset 2 --count 1 --read-uncommitted .*--to-offset 3 .*--to-offset 5 /s)
    assert.notInclude(await stepsAt(3), "uncommitted")
    // Only the aborted record is older than the record that waits in the other topic.
    await client.createTopic("later")
    await produce(client, "later", batchAt(startMs + 15))
    await run(reset, "both", { topics: ["later"], toEarliest: true, create: "consumer" })
    assert.match(
      await stepsAt(2, "both", "later"),
      /Any of 2 partitions .*topic consume ledger .* --read-uncommitted /s
    )
    assert.include(await stepsAt(6), "--offset 6 --count 1 --read-uncommitted ")
    assert.notInclude(await stepsAt(6), "group reset")
    // The client may be stuck in the topic in which it has no offset.
    assert.notInclude(await stepsAt(0, "partly", "later"), "group reset")
    assert.match(await stepsAt(0, "-app"), /group reset --topic .* -- -app\n/)
    assert.notInclude(await stepsAt(0, "a\tpp"), "group reset")

    await run(reset, "app", { topics: ["ledger"], toLatest: true })
    await (await joinClassic(accepted, "app", "ledger", [0], "orders")).sync()
    const who = { principal: "User:ANONYMOUS", host: "*", permissionType: "Deny", operation: "All" } as const
    const denial = { ...who, resourceType: "Topic", resourceName: "orders", patternType: "Literal" } as const
    await Effect.runPromise(withAdmin(defaults, (cluster) => createAcls(cluster, [denial], 10_000)))
    assert.include(await json(describe, "app"), { condition: "unknown", isLagLowerBound: true })
  })
)
