/**
 * Goal: the owner of a topic changes while producers write, in both directions, and a failed attempt ends by itself.
 * Method: scripts on simulated agents in three regions and a simulated source.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { changeConfigs } from "#core/log/change-configs.ts"
import { holdOf, promotionOf, shiftOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { mirrorLimits } from "#replication/mirror/limits.ts"
import { isSealed } from "#replication/mirror/mirrored-topic.ts"
import { notesOf } from "#replication/mirror/mirrors-in-log.ts"
import { changeOwnership } from "#replication/mirror/ownership/topic-changes.ts"
import { deleteMirror } from "../../../bin/commands/mirror/mirror.ts"
import { beginAsking, holdBack } from "./delayed-commands.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE, promote, record, rollBack, setUp, setUpPromoted, verify } from "./two-way-mirror.ts"

const NEW_ORDERS = { name: "orders", numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }

/** Repeats an action until the returned function is called. */
const repeat = (m: ScriptedMirror, act: () => void) => {
  const fiber = m.cluster.agents[0].process.fork(Effect.forever(Effect.andThen(Effect.sync(act), Effect.sleep(100))))
  return () => fiber.interruptUnsafe()
}

/** Records how long the topic's writes are held each time. */
const watchHolds = (m: ScriptedMirror, topic): ReadonlyArray<number> => {
  const durations = []
  let sinceMs
  m.agent.log.onApplied(() => {
    const isHeld = holdOf(topic) !== undefined
    if (!isHeld && sinceMs !== undefined) durations.push(m.world.nowMs - sinceMs)
    sinceMs = isHeld ? (sinceMs ?? m.world.nowMs) : undefined
  })
  return durations
}

/** Begins a transaction in partition 0, and returns a function that ends it with a marker. */
const beginTransaction = (m: ScriptedMirror, { topicId }) => {
  const submit = (command) => m.run(m.agent.log.submit({ transactionalId: "app", seenSeq: m.state.seq, ...command }))
  const { producerId, producerEpoch } = submit({ kind: "init-producer", timeoutMs: 600_000 })
  const producer = { producerId, producerEpoch }
  submit({ kind: "extend-transaction", ...producer, partitions: [{ topicId, partition: 0 }], groupIds: [] })
  return () => submit({ kind: "end-transaction", ...producer, outcome: "committed", bumpsEpoch: false })
}

describe("a promotion with forward", () => {
  it("holds writes for the time of a lease and a few log entries, with 100 partitions and 100 groups", () => {
    const { m, logs, topic } = setUp({ partitions: 100 })
    for (const [index, log] of logs.entries()) m.commit(`group-${index}`, log, 0)
    const holds = watchHolds(m, topic)
    assert.strictEqual(m.produce("orders").baseOffset, 3)
    assert.match(promote(m).output, /^watching the source for 1 s\norders is writable here, from offsets 4, 0/)
    assert.lengthOf(holds, 1)
    assert.closeTo(holds[0], mirrorLimits.mirrorForwardLeaseMs + 1_000, 900)
    assert.strictEqual(m.committedOffsetOf("group-0", "orders"), 0)
  })

  it("is refused by a direct writer without a hold, but not by forwarded writes", () => {
    const { m, orders, topic } = setUp()
    const holds = watchHolds(m, topic)
    const stop = repeat(m, () => m.write(orders, 1, { producerId: 7 }))
    for (const dryRun of [true, false]) {
      assert.match(promote(m, { dryRun }).output, /topic orders: it is written directly at the source by producer id 7/)
    }
    assert.isEmpty(holds)
    stop()
    const outcome = beginAsking(m, "promote")
    const results: Array<ReturnType<ScriptedMirror["produce"]>> = []
    while (outcome() === "under way") results.push(m.produce("orders"))
    assert.isDefined(promotionOf(m.state, topic))
    assert.deepEqual(
      results.map(({ error, baseOffset }) => `${error} ${baseOffset}`),
      results.map((_, index) => `NONE ${results[0].baseOffset + index}`)
    )
  })

  it.for([true, false])("is refused by a group at the source only without reverse (reverse: %s)", (reverse) => {
    const { m, orders } = setUp({ fields: { reverse } })
    m.commit("billing", orders, 2).hasMembers = true
    assert.match(promote(m).output, reverse ? /orders is writable here/ : /the source has groups with members/)
  })

  it("lifts its hold and says why if the last records cannot be copied in time", () => {
    const { m, orders, topic } = setUp({ fields: { limits: { bytesPerSecond: 100_000 } } })
    const stop = m.agent.log.onApplied(() => {
      if (holdOf(topic) === undefined) return
      stop()
      m.write(orders, 100, { bytes: 10_000 })
    })
    const holds = watchHolds(m, topic)
    assert.match(
      promote(m).output,
      /held for 3.5 s and are forwarded again, because the mirror had not copied the last/
    )
    assert.isBelow(holds[0], 4_000)
    assert.strictEqual(m.produce("orders").baseOffset, 103)
  })

  it.for([
    ["held", (topic) => holdOf(topic) !== undefined, true],
    ["sealed", isSealed, false]
  ])("lets producers continue within 5 s if its agent dies when the topic is %s", ([, isReached, isMirrored]) => {
    const { m, topic } = setUp()
    const holds = watchHolds(m, topic)
    beginAsking(m, "promote", AT_ONCE)
    m.until("the step is reached", () => isReached(topic))
    m.cluster.agents[2].kill("vanish")
    m.until("the hold has ended", () => holds.length > 0)
    assert.isBelow(holds[0], 5_000)
    assert.strictEqual(topic.configs.has(MIRROR_CONFIG), isMirrored)
  })

  it("does not seal after forwarding has resumed, even if a duplicate of its hold arrives first", () => {
    const { m, topic } = setUp()
    const { log } = m.cluster.agents[2].running.mirrors.services
    const { submit } = log
    const submitted = []
    log.submit = (command) => (submitted.push(command), submit(command))
    const deliverSeal = holdBack(m, /mirror\.sealed/, () => beginAsking(m, "promote", AT_ONCE))
    m.until("the hold is lifted", () => holdOf(topic) === undefined)
    assert.strictEqual(m.produce("orders").baseOffset, 3)
    const hold = submitted.find(({ kind }) => kind === "configure-topics")
    assert.strictEqual(m.run(m.agent.log.submit(hold)).result, "changed")
    deliverSeal()
    assert.isTrue(topic.configs.has(MIRROR_CONFIG) && !isSealed(topic))
  })

  it("does not seal if an agent with a fast clock has lifted its hold early", () => {
    const { m, topic } = setUp()
    const deliverSeal = holdBack(m, /mirror\.sealed/, () => beginAsking(m, "promote", AT_ONCE))
    m.run(changeOwnership(m.agent.log, [topic], () => ({ kind: "lift" })))
    deliverSeal()
    assert.isTrue(topic.configs.has(MIRROR_CONFIG) && !isSealed(topic))
  })

  it("says in a dry run whether offsets will stay identical", () => {
    const { m, orders } = setUp()
    assert.match(promote(m, { dryRun: true }).output, /orders: identical in both clusters/)
    m.write(orders, 1, { transaction: { producerId: 7, state: "open" } })
    m.untilCopied()
    assert.match(promote(m, { dryRun: true }).output, /orders: different, .* translated/)
  })

  it("warns of the lost writes and of the way back without the source", () => {
    const { output } = promote(setUp().m, { withoutSource: true, dryRun: true })
    assert.match(output, /forwarded writes that the source has acknowledged .* are lost/)
    assert.match(output, /the reverse feed stops/)
  })
})

describe("a carry-over", () => {
  it("is needed before `verify` reports a topic with late records as equal", () => {
    const { m, orders } = setUpPromoted()
    m.write(orders, 2)
    m.untilStatus(/carry-over old/)
    const { exitCode, output } = verify(m)
    assert.strictEqual(exitCode, 1)
    assert.match(output, /orders: differs[^]*2 offsets in orders\/0: run `meridian mirror carry-over old`/)
    m.ask("carry-over", { topic: "orders", partition: 0, fromOffset: 0, endOffset: 5, isDryRun: false })
    assert.strictEqual(verify(m).exitCode, 0)
  })

  it.for([
    ["its promotion record", {}, true],
    ["its note", { forward: false, reverse: false }, true],
    ["a note from before format level 5", { forward: false, reverse: false }, false]
  ])("refuses a topic that was recreated here, according to %s", ([, fields, hasId]) => {
    const { m, orders, topic } = setUpPromoted({ fields })
    const withoutIds = (notes) =>
      new Map([...notes].map(([name, text]) => [name, text.replaceAll(/ [0-9a-f]{32}/g, "")]))
    for (const resource of hasId ? [] : notesOf(m.state, "old")) m.run(changeConfigs(m.agent, resource, withoutIds))
    const request = { topic: "orders", partition: 0, fromOffset: 0, endOffset: 4, isDryRun: false }
    m.write(orders, 1)
    if (!hasId) assert.strictEqual(m.ask("carry-over", request).records, 1)
    m.ask("end-feed")
    m.run(m.agent.log.submit({ kind: "delete-topic", topicId: topic.topicId, mayBeDone: false }))
    m.request(CreateTopics, 5, { topics: [NEW_ORDERS], timeoutMs: 30_000 })
    assert.match(m.ask("late-partitions").problems.join(), /topic orders: it was deleted and recreated here/)
    assert.deepEqual([m.ask("carry-over", request).records, m.endOf("orders")], [0, 0])
  })
})

describe("a rollback", () => {
  it("resumes mirroring with a shift, and can be followed by a promotion and another rollback", () => {
    const { m, orders, topic } = setUp()
    for (const term of [1, 2]) {
      assert.strictEqual(promote(m).exitCode, 0)
      m.produce("orders")
      beginTransaction(m, topic)()
      m.produce("orders")
      assert.strictEqual(rollBack(m, { dryRun: true }).exitCode, 0)
      assert.match(verify(m).output, /^orders: equal/)
      assert.match(rollBack(m).output, /orders is a mirror topic again; its offsets differ/)
      assert.deepEqual([termOf(topic), shiftOf(topic.partitions[0])], [term, term])
      m.write(orders, 1)
      assert.strictEqual(m.produce("orders").baseOffset, orders.nextOffset - 1 + term)
      m.until("the records are copied", () => m.endOf("orders") === orders.nextOffset + term)
      assert.match(verify(m).output, new RegExp(`^orders: equal \\(${orders.nextOffset} records`))
      m.untilStatus(/orders\/0 +0 /)
    }
    assert.match(rollBack(m).output, /orders is a mirror topic again/)
    assert.isEmpty(m.ask("status").promoted)
  })

  it("gives the source the offsets of a stopped group, and names a group whose offsets the source still lacks", () => {
    const { m, orders } = setUpPromoted()
    m.source.groupNamed("streams").hasMembers = true
    const { baseOffset } = m.produce("orders")
    const partitions = [{ partitionIndex: 0, committedOffset: baseOffset + 1, committedMetadata: "" }]
    const topics = [{ name: "orders", partitions }]
    for (const groupId of ["billing", "streams"]) {
      m.request(OffsetCommit, 8, { groupId, generationIdOrMemberEpoch: -1, memberId: "", topics })
    }
    const { output } = rollBack(m)
    assert.match(output, /orders is a mirror topic again[^]*group streams: it has members at the source.* yet/)
    assert.notInclude(output, "billing")
    assert.strictEqual(m.source.groups.get("billing").committed.get(orders).at(-1).offset, 4)
  })

  it("names a transaction that stays open, and succeeds if the transaction ends during the hold", () => {
    const { m, topic } = setUpPromoted()
    const commit = beginTransaction(m, topic)
    assert.match(rollBack(m).output, /the transactions of app did not end within 5 s/)
    assert.strictEqual(m.produce("orders").error, "NONE")
    const outcome = beginAsking(m, "rollback")
    m.until("the topic is held", () => holdOf(topic) !== undefined)
    m.pass(1_000)
    commit()
    m.until("the request has ended", () => outcome() === "done")
    assert.deepEqual([termOf(topic), shiftOf(topic.partitions[0])], [1, 1])
  })

  it("ends by itself if its agent is frozen, and its late command changes nothing", () => {
    const { m, topic } = setUpPromoted()
    const deliver = holdBack(m, /mirror\.resumed/, () => beginAsking(m, "rollback"))
    assert.throws(() => m.ask("delete"), /a rollback of mirror old is in progress/)
    const thaw = m.cluster.agents[2].freeze()
    assert.isBelow(
      m.until("the hold is lifted", () => holdOf(topic) === undefined),
      11_000
    )
    thaw()
    deliver()
    assert.isFalse(topic.configs.has(MIRROR_CONFIG))
  })

  it.for(["retention.ms", "log.retention.ms"])("does not undo a longer %s that is set after its checks", (name) => {
    const { m, topic } = setUpPromoted()
    m.source.topics.get("orders").configs.set("retention.ms", "604800000")
    const orders = { type: "topic", name: topic.topicId }
    const resource = name === "retention.ms" ? orders : ALL_BROKERS
    const retainForever = changeConfigs(m.agent, resource, (configs) => new Map([...configs, [name, "-1"]]))
    for (const { running } of m.cluster.agents) {
      const { log } = running.mirrors.services
      const { submit } = log
      log.submit = (command) =>
        command.kind === "configure-topics" ? Effect.andThen(retainForever, submit(command)) : submit(command)
    }
    assert.match(rollBack(m).output, /was changed meanwhile: try again/)
    assert.match(rollBack(m).output, /the source's retention.ms would delete records/)
    assert.isFalse(topic.configs.has(MIRROR_CONFIG))
  })

  it("is refused after a late write, without a way back, and if the source would delete records", () => {
    const { m, orders, topic } = setUpPromoted()
    const retain = (value: string) =>
      m.run(changeConfigs(m.agent, { type: "topic", name: topic.topicId }, () => new Map([["retention.ms", value]])))
    retain("-1")
    assert.match(rollBack(m).output, /the source's retention.ms would delete records that the topic keeps now/)
    retain("3600000")
    assert.match(rollBack(m, { dryRun: true }).output, /the mirror will replace these configs: retention.ms/)
    m.write(orders, 1)
    assert.match(rollBack(m).output, /the rollback is refused:\n +orders\/0: /)
    m.ask("end-feed")
    assert.match(rollBack(m).output, /these topics have no way back, .*: orders/)
    assert.strictEqual(termOf(topic), 0)
  })

  it("keeps the records of a source that was emptied, until the source deletes a later record", () => {
    const { m, orders, topic } = setUpPromoted()
    beginTransaction(m, topic)()
    orders.deleteBefore(3)
    rollBack(m)
    m.write(orders, 2)
    m.pass(5_000)
    assert.deepEqual([topic.partitions[0].logStartOffset, m.endOf("orders")], [0, 6])
    orders.deleteBefore(4)
    m.source.changed()
    m.until("the log start follows", () => topic.partitions[0].logStartOffset === 5)
  })

  it("leaves only the earlier records to this cluster's retention", () => {
    const { m, orders, topic } = setUpPromoted({
      configs: { "retention.ms": "20000" },
      settings: { retentionCheckMs: 1_000 }
    })
    rollBack(m)
    m.write(orders, 2)
    m.pass(30_000)
    assert.deepEqual([topic.partitions[0].logStartOffset, m.endOf("orders")], [3, 5])
  })

  it("lets verify find an earlier record that differs at the source", () => {
    const { m, orders, topic } = setUpPromoted()
    beginTransaction(m, topic)()
    m.produce("orders", record("key", "1"))
    rollBack(m)
    m.whilePaused(() => {
      orders.truncate(3)
      m.put(orders, "key", "2")
    })
    assert.match(verify(m).output, /differs from its source: orders\/0 from offset 4 on/)
  })

  it("lets verify find an earlier key whose tombstone the mirror has missed", () => {
    const { m, orders, topic } = setUpPromoted({ configs: { "cleanup.policy": "compact" } })
    beginTransaction(m, topic)()
    m.produce("orders", record("deleted", "1"))
    rollBack(m)
    m.whilePaused(() => {
      m.put(orders, "deleted", null)
      m.put(orders, "other", "1")
      for (const batch of orders.batches.slice(-3, -1)) orders.compact(batch, "whole")
    })
    m.until("the records are copied", () => m.endOf("orders") === 7)
    assert.match(verify(m).output, /still exist here: 1 in orders\/0 \(the first at offset 4\)/)
  })

  it("can be followed by a restart, which copies the topic at the source's offsets", () => {
    const { m, topic } = setUpPromoted()
    beginTransaction(m, topic)()
    rollBack(m)
    m.ask("restart", { topicIds: [topic.topicId] })
    m.untilCopied()
  })

  it("is no longer possible after the mirror is deleted, and the command says so", () => {
    const { m } = setUpPromoted()
    const { output } = m.command((send) => deleteMirror(send, "old", { deleteTopics: false }))
    assert.match(output, /no longer written to the source, and cannot be rolled back: orders/)
    assert.isEmpty(m.state.configured("broker").filter(({ name }) => /^(mirror|promoted)\//.test(name)))
  })
})
