/**
 * Goal: a running producer can change clusters in each stage of a migration, and each of its records is stored once.
 * Method: scripts on simulated agents and a simulated source. Each batch has one record, whose value is its sequence.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { PRODUCER_IDS_RESOURCE } from "#core/log/state/producer-id-ranges.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { makeSharedIds } from "#replication/mirror/forward/shared-ids.ts"
import { forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { carryOverTopics } from "../../../bin/commands/mirror/carry-over.ts"
import { changeLimits } from "../../support/limits.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type ScriptedMirror } from "./scripted-mirror.ts"
import { promote, record, rollBack, setUp, verify } from "./two-way-mirror.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

const REFUSED = "POLICY_VIOLATION"
const INIT = { transactionalId: null, transactionTimeoutMs: 0 }

/** Gives the log the state of a cluster that has issued the ids 0 to 999 before its upgrade. */
const issueLowIds = (m: ScriptedMirror): void => {
  m.pass(500)
  const before = [...m.state.configsOf(PRODUCER_IDS_RESOURCE)]
  const after = [...new Map([...before, ["ambiguous", "1000"]])]
  m.run(m.agent.log.submit({ kind: "configure", resource: PRODUCER_IDS_RESOURCE, before, after }))
  m.pass(500)
}

const carryOver = (m: ScriptedMirror): void => {
  m.untilStatus(/carry-over/)
  m.pass(12_000)
  m.command((send) => carryOverTopics(send, { name: "old", topics: [], excludedTopics: [], dryRun: false }))
}

const withProducer = (issuer: "Kafka" | "another Meridian" | "this cluster" | "both" = "Kafka") => {
  const { m, orders } = setUp()
  const ownId = m.request(InitProducerId, 2, INIT).producerId
  if (issuer === "both") issueLowIds(m)
  const producerId = { Kafka: 0, both: 0, "another Meridian": 2 ** 37, "this cluster": ownId }[issuer]
  const batchOf = (baseSequence: number) => {
    return { ...record("key", String(baseSequence)), producerId, producerEpoch: 0, baseSequence, timestampMs: EPOCH_MS }
  }
  const toMeridian = (...sequences: Array<number>): void => {
    for (const sequence of sequences) assert.strictEqual(m.produce("orders", batchOf(sequence)).error, "NONE")
  }
  const toSource = (...sequences: Array<number>): void => {
    for (const batch of sequences.map(batchOf)) {
      const { kind } = orders.producers.check(buildBatch(batch))
      assert.notStrictEqual(kind, "rejected")
      if (kind !== "duplicate") orders.append(batch)
    }
    m.source.changed()
  }
  const values = (): string => {
    m.pass(2_000)
    return [...m.fetch("orders").values()].slice(3).join(" ")
  }
  /** Returns the error for a batch of another producer with the same id. */
  const collide = (sequence: number): string =>
    m.produce("orders", { ...batchOf(sequence), ...record("key", "other") }).error
  return { m, orders, ownId, batchOf, collide, toMeridian, toSource, values }
}

it("is not taken for this cluster's first producer", () => {
  const { m, ownId, toMeridian, values } = withProducer()
  m.produce("orders", { ...record("key", "other"), producerId: ownId, producerEpoch: 0, baseSequence: 0 })
  toMeridian(0)
  assert.strictEqual(values(), "other 0")
})

it.for(["Kafka", "another Meridian"] as const)(
  "retries across each switch and promotion, with an id of %s",
  (issuer) => {
    const { m, orders, toMeridian, toSource, values } = withProducer(issuer)
    m.produce("orders", record("key", "first"))
    toSource(0, 1)
    toMeridian(1, 2)
    toSource(2, 3)
    toMeridian(3, 4)
    for (const [index, change] of [promote, rollBack, promote].entries()) {
      assert.strictEqual(change(m).exitCode, 0)
      toMeridian(4 + index, 5 + index)
    }
    assert.deepEqual([values(), orders.nextOffset], ["first 0 1 2 3 4 5 6 7", 12])
  }
)

it("leaves this cluster and returns", () => {
  const { m, toMeridian, toSource, values } = withProducer("this cluster")
  toMeridian(0)
  toSource(1)
  m.pass(2_000)
  toMeridian(1, 2)
  assert.strictEqual(values(), "0 1 2")
})

it.for([
  ["this cluster", "0"],
  ["both", "0 0"]
] as const)("with an id of %s, repeats a record at the source with a new timestamp", ([issuer, expected]) => {
  const { m, orders, batchOf, toMeridian, values } = withProducer(issuer)
  toMeridian(0)
  orders.append({ ...batchOf(0), timestampMs: EPOCH_MS + 1 })
  m.source.changed()
  assert.strictEqual(values(), expected)
})

describe.for(["this cluster", "both"] as const)("with an id of %s, retries across a switch", (issuer) => {
  it.for([0, 2_000])("to the source after %i ms, which the status reports", (afterMs) => {
    const { m, toMeridian, toSource, values } = withProducer(issuer)
    toMeridian(0, 1)
    m.pass(afterMs)
    toSource(0, 1, 2)
    assert.strictEqual(values(), "0 1 2")
    assert.match(verify(m).output, /stale writes that the mirror has omitted: 2 records/)
  })

  it("and both attempts are late after a promotion without the source", () => {
    const { m, orders, batchOf, toSource, values } = withProducer(issuer)
    assert.strictEqual(promote(m, { withoutSource: true }).exitCode, 0)
    toSource(0)
    const producerId = forwardedIdOf({ clusterId: m.state.clusterId, term: 0 }, batchOf(0).producerId)
    for (const sequence of [0, 1]) orders.append({ ...batchOf(sequence), producerId })
    carryOver(m)
    assert.strictEqual(values(), "0 1")
  })

  it.for([
    ["the retry", record("key", "0"), "0"],
    ["other records", record("key", "other"), "0 other"]
  ] as const)("while the mirror lags, and the second batch has %s", ([, second, expected]) => {
    const { m, orders, batchOf, toSource, values } = withProducer(issuer)
    toSource(0)
    const producerId = forwardedIdOf({ clusterId: m.state.clusterId, term: 0 }, batchOf(0).producerId)
    orders.append({ ...batchOf(0), ...second, producerId })
    assert.strictEqual(values(), expected)
  })
})

describe.for(["Kafka", "both"] as const)("with an id of %s, retries a late write", (issuer) => {
  const withLateWrites = () => {
    const made = withProducer(issuer)
    made.toSource(0)
    assert.strictEqual(promote(made.m).exitCode, 0)
    made.toSource(1, 2)
    return made
  }

  it("long before the carry-over", () => {
    const { m, toMeridian, values } = withLateWrites()
    toMeridian(2, 3, 4, 5, 6, 7)
    carryOver(m)
    toMeridian(8)
    assert.strictEqual(values(), "0 2 3 4 5 6 7 1 8")
  })

  it.for([
    ["in one step", {}],
    ["in many steps and requests", { mirrorCarryBytes: 1, mirrorCarryMs: 1, forwardScanRunsAtOnce: 1 }],
    ["with too many producers to note", { mirrorCarryBytes: 1, forwardScanProducersMax: 0 }]
  ] as const)("and changes its epoch before a carry-over %s", ([, limits]) => {
    onTestFinished(changeLimits(limits))
    const { m, batchOf, toMeridian, values } = withLateWrites()
    m.produce("orders", record("key", "other"))
    toMeridian(2, 3)
    m.produce("orders", { ...batchOf(0), ...record("key", "4"), producerEpoch: 1 })
    carryOver(m)
    assert.strictEqual(values(), "0 other 2 3 4 1")
  })

  it("and expires before the carry-over", () => {
    const { m, toMeridian, values } = withLateWrites()
    toMeridian(2)
    const after = [["producer.id.expiration.ms", "1000"]]
    m.run(m.agent.log.submit({ kind: "configure", resource: ALL_BROKERS, before: [], after }))
    m.pass(3_000)
    m.produce("orders", record("key", "other"))
    assert.isUndefined(m.state.topicByName("orders").partitions[0].producers?.get(0))
    carryOver(m)
    assert.strictEqual(values(), "0 2 other 1")
  })

  it("that the carry-over has split", () => {
    onTestFinished(changeLimits({ mirrorCarryBytes: 1, mirrorCarryWholeBytes: 1 }))
    const { m, orders, batchOf, toSource, values } = withLateWrites()
    const large = { ...batchOf(3), records: [3, 4].flatMap((sequence) => batchOf(sequence).records) }
    orders.append(large)
    toSource(5)
    carryOver(m)
    const { error } = m.produce("orders", large)
    assert.deepEqual([values(), error], ["0 1 2 3 4 5", issuer === "both" ? REFUSED : "DUPLICATE_SEQUENCE_NUMBER"])
  })

  it("after the carry-over", () => {
    const { m, toMeridian, values } = withLateWrites()
    carryOver(m)
    toMeridian(0, 1, 2, 3)
    assert.strictEqual(values(), "0 1 2 3")
  })
})

describe("with the id of a producer from before the upgrade", () => {
  it.for(["forwarded", "promoted"])("gets no acknowledgement for the other's records in a %s topic", (stage) => {
    const { m, batchOf, collide, toMeridian, values } = withProducer("both")
    if (stage === "promoted") promote(m)
    toMeridian(0, 1, 2, 3, 4, 5)
    assert.strictEqual(values(), "0 1 2 3 4 5")
    assert.deepEqual([0, 5].map(collide), [REFUSED, REFUSED])
    const retry = (sequence: number): string => m.produce("orders", batchOf(sequence)).error
    assert.deepEqual([0, 5].map(retry), ["DUPLICATE_SEQUENCE_NUMBER", "NONE"])
  })

  it("gets none if only the source knows the other's batch", () => {
    const { m, orders, collide, toMeridian } = withProducer("both")
    m.apply({ forward: true, reverse: true, limits: { bytesPerSecond: 65_536 } })
    m.pass(2_000)
    m.write(orders, 2, { bytes: 500_000 })
    m.pass(1_000)
    toMeridian(0, 0)
    assert.strictEqual(collide(0), REFUSED)
    assert.isBelow(m.endOf("orders"), orders.nextOffset)
  })

  it("is still checked by an agent that starts after the mirror is deleted", () => {
    const { m, batchOf } = withProducer("both")
    promote(m)
    m.ask("delete")
    assert.isTrue(makeSharedIds(m.state, "us-east-1", () => undefined).mayBeShared(batchOf(0)))
  })

  it("has its late write carried over, although the other has used the same sequence", () => {
    const { m, collide, toSource, values } = withProducer("both")
    promote(m)
    toSource(0)
    collide(0)
    carryOver(m)
    assert.strictEqual(values(), "other 0")
  })
})

it.for([
  ["Kafka", "NONE"],
  ["both", REFUSED]
] as const)("with an id of %s, is warned of and refused beyond the tracking limit", ([issuer, whileForwarded]) => {
  onTestFinished(changeLimits({ sourceProducersMax: 0 }))
  const { m, batchOf, toSource, values } = withProducer(issuer)
  toSource(0)
  m.untilCopied()
  assert.match(m.ask("plan").warnings.join(), /too many producers to track, so orders may refuse/)
  assert.strictEqual(m.produce("orders", batchOf(0)).error, whileForwarded)
  assert.match(promote(m).output, /too many producers to track/)
  const { error, errorMessage } = m.produce("orders", batchOf(0))
  assert.deepEqual([values(), error], ["0", REFUSED])
  assert.match(errorMessage, /restart the producer/)
})

it("has a write that is delayed past a rollback only once in this cluster", () => {
  const { m, toMeridian, toSource, values } = withProducer()
  toMeridian(0)
  promote(m)
  toMeridian(1, 2)
  rollBack(m)
  toSource(1)
  toMeridian(3)
  assert.strictEqual(values(), "0 1 2 3")
  assert.match(verify(m).output, /\nthe source has stale writes that the mirror has omitted: 1 record in orders\/0/)
})

it("counts as a direct writer only while it writes to the source", () => {
  const { m, toMeridian, toSource } = withProducer()
  let sequence = 0
  const findingsOf = (write: (sequence: number) => void) => {
    const { since } = m.ask("promote", { isDryRun: true, since: "now" }).watch
    const { process, running } = m.cluster.agents[0]
    const dryRun = process.fork(running.changeMirror({ action: "promote", name: "old", isDryRun: true, since }))
    for (; dryRun.pollUnsafe() === undefined; m.pass(200)) write(sequence++)
    m.pass(6_000)
    const planned = m.ask("plan").topics.shown[0].sourceProducers.shown.filter(({ producerId }) => producerId === 0)
    return [dryRun.pollUnsafe().value.refusals.length, planned.length]
  }
  assert.deepEqual([toSource, toMeridian, toSource].flatMap(findingsOf), [1, 1, 0, 0, 1, 1])
  toMeridian(sequence++)
  assert.deepEqual(findingsOf(toSource), [1, 1], "a write that was just forwarded does not excuse later ones")
})
