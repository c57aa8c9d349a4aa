/**
 * Goal: forwarded writes are stored once and in the right place, in combination with the cluster's other features.
 * Method: scripts on simulated agents in three regions and a simulated source. The client is in the last region.
 */
import { assert, describe, it } from "vitest"
import { promotionOf } from "#core/log/features/ownership/topic-ownership.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { isSealed } from "#replication/mirror/mirrored-topic.ts"
import { feedIdOf, forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { SALVAGED } from "#replication/recovery/salvage-times.ts"
import { hostName, REGIONS } from "../cluster/regions.ts"
import { beginAsking, holdBack } from "./delayed-commands.ts"
import { ScriptedMirror } from "./scripted-mirror.ts"
import { AT_ONCE, promote, record, rollBack, setUp, setUpPromoted, verify } from "./two-way-mirror.ts"

const WITHOUT_FORWARD = { fields: { forward: false, reverse: false } }

describe("a change of forward", () => {
  it.for([true, false])("rejects the delayed seal of a promotion without a hold (forward stays: %s)", (stays) => {
    const { m, topic } = setUp(WITHOUT_FORWARD)
    const deliverSeal = holdBack(m, /mirror\.sealed/, () => beginAsking(m, "promote", AT_ONCE))
    m.apply({ forward: true })
    assert.strictEqual(m.produce("orders").baseOffset, 3)
    if (!stays) m.apply()
    deliverSeal()
    assert.isEmpty(m.ask("status").promoted)
    assert.isFalse(isSealed(topic))
    assert.match(promote(m, { allowActiveClients: true }).output, /orders is writable here, from offsets? 4/)
  })

  it("still lets a promotion wait for the leases after forward was removed", () => {
    const { m, topic } = setUp()
    m.apply({ reverse: true })
    m.ask("pause")
    m.ask("resume")
    m.ask("promote", AT_ONCE)
    assert.notProperty(promotionOf(m.state, topic), "isUndrained")
  })

  it.for(["forward", "reverse"])("is refused for a source before Kafka 2.5, with %s", (field) => {
    const m = new ScriptedMirror()
    m.topic("orders")
    m.source.initProducerIdVersion = 2
    const { preview, applied } = m.apply({ [field]: true })
    assert.deepEqual([preview.problems[0].path, applied], [field, undefined])
    assert.include(preview.problems[0].message, "Kafka 2.5 or later")
    assert.isDefined(m.apply().applied)
  })
})

describe("a forwarded write that reaches the source after a rollback", () => {
  /** The producer has retried its write at offset 3, and the delayed write arrives at offset 4. */
  const withStaleWrite = (options = {}, beforeWrite?: (m: ScriptedMirror) => void) => {
    const made = setUpPromoted(options)
    const { m, orders } = made
    const { producerId } = m.request(InitProducerId, 2, { transactionalId: null, transactionTimeoutMs: 0 })
    const batch = { ...record("key", "1"), producerId, producerEpoch: 0, baseSequence: 0 }
    assert.strictEqual(m.produce("orders", batch).baseOffset, 3)
    rollBack(m)
    beforeWrite?.(m)
    orders.append({ ...batch, producerId: forwardedIdOf({ clusterId: m.state.clusterId, term: 0 }, producerId) })
    m.source.changed()
    m.untilCopied()
    return { ...made, batch }
  }

  it("is omitted, and fails the status and verify until the source has deleted it", () => {
    const { m, batch, orders } = withStaleWrite()
    m.whilePaused(() => {})
    m.untilStatus(/problems:\n +orders\/0: 1 record not copied at offset 4: an unacknowledged forwarded write/)
    assert.strictEqual(m.produce("orders", { ...batch, baseSequence: 1 }).baseOffset, 5)
    m.untilCopied()
    assert.deepEqual([...m.fetch("orders").keys()], [0, 1, 2, 3, 5])
    assert.match(verify(m).output, /^orders: differs \(5 records[^]*stale writes .*: 1 record in orders\/0/)
    promote(m)
    m.pass(3_000)
    assert.strictEqual(verify(m).exitCode, 1)
    orders.deleteBefore(5)
    m.pass(3_000)
    assert.strictEqual(verify(m).exitCode, 0)
    assert.notMatch(m.statusText(), /problems/)
  })

  it("is not taken for a deleted key if the source has compacted the retry", () => {
    const { m, orders } = withStaleWrite({ configs: { "cleanup.policy": "compact" } })
    m.put(orders, "other", "1")
    m.untilCopied()
    orders.compact(orders.batches[3], "whole")
    assert.match(verify(m).output, /compacted\nthe source has stale writes/)
    m.put(orders, "key", "2")
    orders.compact(
      orders.batches.find(({ baseOffset }) => baseOffset === 4),
      "whole"
    )
    m.pass(3_000)
    const { exitCode, output } = verify(m)
    assert.strictEqual(exitCode, 0, output)
  })

  it("is copied if a second mirror of the source topic may have forwarded it", () => {
    const { m } = withStaleWrite({}, (scripted) => {
      scripted.apply({ name: "second", topics: { include: ["orders"], rename: { orders: "other" } }, forward: true })
      scripted.until("the second mirror has its topic", () => scripted.endOf("other") !== undefined)
    })
    assert.deepEqual([...m.fetch("orders").keys()], [0, 1, 2, 3, 4])
  })
})

describe("a forwarded write that reached the source after a promotion which a rebuild has lost", () => {
  /** Each step is what one fetch returns after the three copied records: `f` is a fed record, and `w` a forwarded write. */
  it.for([
    { steps: ["fa fb wa"], omitted: [5] },
    { steps: ["wa fb fa"], omitted: [3] },
    { steps: ["fa", "fb", "wa"], omitted: [5] },
    { steps: ["wb fa"], omitted: [] },
    { steps: ["wa fa"], promotedAt: 4, omitted: [] },
    { steps: ["fa wa"], isAfterRebuild: true, omitted: [] }
  ])("is omitted only if its retry was fed: %o", ({ steps, omitted, promotedAt = 3, isAfterRebuild = false }) => {
    const { m, orders } = setUp()
    const { producerId } = m.request(InitProducerId, 2, { transactionalId: null, transactionTimeoutMs: 0 })
    const scope = { clusterId: m.state.clusterId, term: 0 }
    const timestampMs = Math.floor(m.agent.log.databaseMs())
    const rebuiltMs = String(timestampMs + (isAfterRebuild ? -1 : 1))
    m.run(m.agent.log.submit(buildConfigure(SALVAGED, new Map(), new Map([["1", rebuiltMs]]))))
    let fed = 0
    for (const step of steps) {
      m.whilePaused(() => {
        for (const [writer, key] of step.split(" ")) {
          const producer =
            writer === "f"
              ? { producerId: feedIdOf(scope, promotedAt), baseSequence: fed++ }
              : { producerId: forwardedIdOf(scope, producerId), baseSequence: 0 }
          orders.append({ ...record(key, "1"), ...producer, producerEpoch: 0, timestampMs })
        }
      })
      m.untilCopied()
    }
    const copied = m.fetch("orders")
    assert.deepEqual(
      Array.from({ length: orders.nextOffset }, (_, offset) => offset).filter((offset) => !copied.has(offset)),
      omitted
    )
  })

  it("is not confused with a new producer's replay of a fed record", () => {
    const { m, orders } = setUp()
    const { producerId } = m.request(InitProducerId, 2, { transactionalId: null, transactionTimeoutMs: 0 })
    const timestampMs = Math.floor(m.agent.log.databaseMs())
    const note = new Map(Object.entries({ 1: String(timestampMs + 1), nextProducerId: String(producerId) }))
    m.run(m.agent.log.submit(buildConfigure(SALVAGED, new Map(), note)))
    const batch = { ...record("key", "1"), producerEpoch: 0, baseSequence: 0, timestampMs }
    const feedId = feedIdOf({ clusterId: m.state.clusterId, term: 0 }, 3)
    m.whilePaused(() => orders.append({ ...batch, producerId: feedId }))
    m.untilCopied()
    assert.strictEqual(m.produce("orders", { ...batch, producerId }).baseOffset, 4)
    m.untilCopied()
    assert.containsAllKeys(m.fetch("orders"), [3, 4])
  })
})

describe("a pinned mirror topic", () => {
  const pinnedTo = (region: string) => ({ fields: { settings: { "meridian.placement": `local:${region}` } } })

  it("is forwarded, promoted, fed back and rolled back without a segment in another region", () => {
    const { m, orders } = setUp(pinnedTo(REGIONS[2]))
    const regions = new Set<string>()
    for (const bucket of m.cluster.buckets) {
      const putting = (key: string) => void (parseSegmentKey(key) !== undefined && regions.add(bucket.region))
      bucket.watcher = { ...bucket.watcher, putting }
    }
    for (const change of [promote, rollBack, promote]) {
      assert.strictEqual(m.produce("orders").error, "NONE")
      assert.strictEqual(change(m).exitCode, 0)
    }
    m.produce("orders")
    m.until("the last record is fed", () => orders.nextOffset === 7)
    assert.deepEqual([[...regions], m.fetch("orders").size], [[REGIONS[2]], 7])
  })

  it("is not forwarded by an agent of another region", () => {
    const { m, orders } = setUp(pinnedTo(REGIONS[1]))
    assert.deepEqual([m.produce("orders").error, orders.nextOffset], ["NOT_LEADER_OR_FOLLOWER", 3])
  })

  it("is reported as pinned elsewhere only by an agent of another region", () => {
    const isPinnedElsewhere = (region: string) => setUp(pinnedTo(region)).m.ask("topics")[0].isPinnedElsewhere
    assert.deepEqual([REGIONS[0], REGIONS[1]].map(isPinnedElsewhere), [false, true])
  })
})

describe("an agent group", () => {
  const inGroup = (isReadOnly: boolean) => ({
    cluster: { agentGroups: new Map([[hostName(REGIONS[2], "agent", 1), { name: "analytics", isReadOnly }]]) }
  })

  it("forwards writes, is listed in the plan, and follows a promotion and a rollback", () => {
    const { m, orders } = setUp(inGroup(false))
    assert.strictEqual(m.produce("orders").baseOffset, 3)
    assert.strictEqual(m.ask("plan").topics.shown[0].movedProducers.total, 1)
    for (const [index, change] of [promote, rollBack].entries()) {
      assert.strictEqual(change(m).exitCode, 0)
      assert.strictEqual(m.produce("orders").baseOffset, 4 + index)
    }
    assert.strictEqual(orders.nextOffset, 6)
  })

  it("forwards nothing if it is read-only", () => {
    const { m, orders } = setUp(inGroup(true))
    const { error, errorMessage } = m.produce("orders")
    assert.deepEqual([error, orders.nextOffset], ["POLICY_VIOLATION", 3])
    assert.include(errorMessage, "agent group analytics is read-only")
  })
})

describe("a producer with acks=0", () => {
  it("is forwarded in order, also across a promotion, and even if it disconnects at once", () => {
    const { m, orders } = setUp()
    const values = ["a", "b", "c", "d"]
    const batches = values.map((value) => record("key", value))
    m.produceAndDisconnect("orders", batches.slice(0, 2))
    m.until("the source has the records", () => orders.nextOffset === 5)
    const deliverSeal = holdBack(m, /mirror\.sealed/, () => beginAsking(m, "promote", AT_ONCE))
    m.produceAndDisconnect("orders", batches.slice(2))
    m.pass(300)
    deliverSeal()
    m.until("the held records are fed", () => orders.nextOffset === 7)
    assert.deepEqual([...m.fetch("orders").values()].slice(3), values)
  })
})
