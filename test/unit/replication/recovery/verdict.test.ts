/**
 * Goal: a complete rebuild changes nothing that clients can see. An incomplete one needs consent, and then keeps clients from
 * relying on the lost rows. Method: the real command on the same cluster, whose sequencer stops or is killed.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { decorated } from "#backends/metadata/store-calls.ts"
import { fedBackTopicsOf, unconfirmedMirrorOf } from "#core/log/features/ownership/topic-ownership.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import * as config from "#core/model/mirror-config.ts"
import { bucketMembersOf, declaredMembers, withBucketMembers } from "#regions/bucket-members.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { recoveryLimits } from "#replication/recovery/limits.ts"
import { promotionCommandOf } from "../../log/features/feeds/feed-builders.ts"
import { initProducerOf } from "../../log/features/inline/inline-builders.ts"
import { SHORT_PRODUCER_IDS } from "../../log/features/transactions/transaction-driver.ts"
import { batchOf, commitOf, createTopicOf, idOf, runOf, TOPIC } from "../../log/log-builders.ts"
import { STARTS } from "../archive/archive-world.ts"
import { copied, produced, sequenced } from "./recovery-world.ts"
import { lowerLimits, SalvageWorld } from "./salvage-world.ts"

const REBUILD = { command: "rebuild", acceptGaps: false } as const
const { offsetsSkipped, skipSpanMs } = recoveryLimits
const skipCountIn = (report: string): number => Number(/skips (\d+) offsets/.exec(report)![1])
const MIRRORED = { [config.MIRROR_CONFIG]: "old" }
const SEALED = { ...MIRRORED, [config.MIRROR_SEALED_CONFIG]: config.SEALED_DRAINED }

/** `orders` is fed back and has an open transaction, and `copy` is a mirror topic. */
const startBusy = () => {
  const w = new SalvageWorld()
  w.submit(createTopicOf("copy", 2))
  w.configure(MIRRORED, idOf("topic", 2))
  w.submit(promotionCommandOf(w.state, { isFedBack: true }))
  const agent = w.start()
  w.write("a")
  w.run(w.log.init)
  w.run(Effect.andThen(w.log.write([w.log.batch("open", 1, 0)]), w.log.stage(7)))
  w.pass(2_000)
  return { w, agent }
}

const visibleIn = (w: SalvageWorld, store = w.log.store) => {
  const state = w.stateOf(store)
  return {
    topics: state
      .topics()
      .map(({ name, configs, partitions }) => [name, configs, partitions.map((each) => each.highWatermark)]),
    open: state.transactions
      .openValues()
      .map(({ transactionalId, producerId, producerEpoch }) => [transactionalId, producerId, producerEpoch]),
    fedBack: fedBackTopicsOf(state, "old").length,
    shareFloors: state.shareFloors
  }
}

describe("a complete rebuild", () => {
  it("needs no consent, reports a few lines without a warning, and changes nothing that clients see", () => {
    const { w, agent } = startBusy()
    agent.stop()
    const before = visibleIn(w)
    assert.deepInclude(before, { fedBack: 1 })
    assert.lengthOf(before.open, 1)
    w.crash()
    const verdict = "complete: the archive has every acknowledged commit, because the agents have stopped cleanly"
    const linesOf = (report: string) =>
      report
        .replace(/^the archive ends at row .*\n/, "")
        .trimEnd()
        .split("\n")
    const dryRun = w.assertChangesNothing({ ...REBUILD, accept: false }, /^/)
    assert.deepEqual(linesOf(dryRun), [
      verdict,
      "nothing was changed: `meridian metadata rebuild --accept` rebuilds the database"
    ])
    assert.deepEqual(linesOf(w.rebuild(REBUILD)), [verdict, STARTS])
    assert.deepEqual(visibleIn(w), before)
    assert.deepEqual([w.values(), w.refused(), w.areAgentsBlocked], ["a", [], false])
  })

  it("fills a hole in the log of a database from the archive", () => {
    const { w, agent } = startBusy()
    agent.stop()
    const [before, existing] = [visibleIn(w), w.newDatabase()]
    const rows = w.run(w.log.store.read({ shard: 0, after: 0, limit: 100 }))
    w.run(existing.load({ rows: rows.toSpliced(-3, 1) }))
    assert.match(
      w.recover({ existing, acceptGaps: false }),
      /^complete: [^]*^2 rows after a hole[^]*^agents can start now/m
    )
    assert.deepEqual(visibleIn(w, existing), before)
  })

  it("does not restore a write that had failed before the agents stopped", () => {
    const { w, agent } = startBusy()
    w.lose("failed")
    w.pass(2_000)
    agent.stop()
    w.crash()
    assert.match(w.rebuild({ acceptGaps: true }), /^complete: [^]*agents can start now/m)
    assert.equal(w.values(), "a")
  })

  it("is not claimed if a segment was written after the agents had stopped", () => {
    const { w, agent } = startBusy()
    agent.stop()
    w.pass(2_000)
    const key = w.lose("later")
    w.crash()
    w.assertChangesNothing(REBUILD, new RegExp(`^incomplete after .*: ${key} was written after[^]*FAILED`, "m"))
  })

  it("is not claimed without the archive", () => {
    const { w, agent } = startBusy()
    agent.stop()
    w.assertChangesNothing(
      { acceptGaps: false, withoutArchive: true },
      /^incomplete after .*: --without-archive gives up[^]*FAILED/m
    )
  })
})

describe("an incomplete rebuild", () => {
  it.each([false, true])("fails and changes nothing without --accept-gaps (--accept: %s)", (accept) => {
    const { w } = startBusy()
    const verdict = `incomplete after ${isoTime(w.state.timeMs)}: `
    w.crash()
    w.lose("b", { holders: ["b1"] })
    w.lose([sequenced("c", 0), sequenced("refused", 5)])
    const report = w.assertChangesNothing({ ...REBUILD, accept }, /FAILED: .* add --accept-gaps \(exit code 1\)/)
    assert.include(report, verdict)
    assert.match(report, /^can be missing: [^]*^restored: 2 records[^]*rebuild --accept --accept-gaps`/m)
  })

  it("succeeds and changes nothing in a dry run with --accept-gaps", () => {
    const { w } = startBusy()
    w.crash()
    assert.notInclude(w.assertChangesNothing({ command: "rebuild", accept: false }, /nothing was changed/), "FAILED")
  })

  it("needs --accept-gaps again when it is resumed", () => {
    const { w } = startBusy()
    w.lose("b", { holders: ["b1"] })
    w.crash()
    const ends = [w.faults.b2, w.faults.b3].map((plan) =>
      plan.add({ keyPrefix: "segments/", fault: { kind: "storage-full" } })
    )
    const [verdict] = /^incomplete after \S+:/m.exec(w.rebuild())!
    for (const end of ends) end()
    w.assertChangesNothing(REBUILD, new RegExp(`${verdict}[^]*FAILED: .*--accept-gaps`))
    assert.isTrue(w.areAgentsBlocked)
  })

  it("stops if the verdict changes while it waits for the agents of the old database", () => {
    const { w, agent } = startBusy()
    agent.stop()
    const existing = w.newDatabase()
    const create = Effect.suspend(() =>
      Effect.as(Effect.orDie(w.log.write([produced("late")], { skewMs: 5_000, isLost: true })), existing)
    )
    assert.match(
      w.rebuild({ ...REBUILD, existing: undefined, create }),
      /^complete: [^]*^incomplete after [^]*FAILED: the verdict has changed/m
    )
    assert.throws(() => w.start({ store: existing }), /has not finished/)
  })

  const withMembers = (...names: ReadonlyArray<string>): SalvageWorld => {
    const w = new SalvageWorld()
    const b1 = declaredMembers(w.cluster.declared).get("b1")!
    const members = new Map(names.map((name) => [name, { ...b1, region: name, zone: name }]))
    const after = [...withBucketMembers(new Map(), members)]
    w.submit({ kind: "configure", resource: REGIONS_RESOURCE, before: [], after })
    return w
  }

  it("replaces a lost member of the quorum with a bucket outside it", () => {
    const w = withMembers("b1", "b2")
    const key = w.lose("a", { holders: ["b1", "b2"] })
    assert.include(w.recover({ without: "b2", accept: false }), "bucket b3 joins the write quorum")
    assert.isFalse(bucketMembersOf(w.stateOf()).has("b3"))
    assert.include(w.recover({ without: "b2" }), STARTS)
    assert.equal(bucketMembersOf(w.stateOf()).get("b3")!.state, "counts")
    assert.deepEqual([w.valuesOf("orders"), w.holdersOf(key)], ["a", ["b1", "b2", "b3"]])
  })

  it("changes nothing while too few buckets of the log's quorum are available", () => {
    const w = withMembers("b1", "b2", "b4", "b5")
    assert.match(w.recover({ without: "b2" }), /FAILED: 3 of the buckets .* must be available/)
    assert.deepEqual([w.stateOf().seq, w.areAgentsBlocked], [w.state.seq, false])
  })

  it("names a bucket that was recreated after the end of the archive", () => {
    const { w } = startBusy()
    const emptySinceMs = w.state.timeMs + 1_000
    w.set(CLUSTER_KEY, encodeIdentity({ clusterId: w.state.clusterId!, id: "0c".repeat(16), emptySinceMs }), ["b1"])
    assert.include(w.salvage(), `can be missing: the segments that only bucket b1 had before ${isoTime(emptySinceMs)}`)
  })

  it("skips offsets in every partition that is not a mirror's, and more of them after a longer outage", () => {
    const { w } = startBusy()
    w.submit(createTopicOf("deleted", 3, 1))
    w.submit({ kind: "delete-topic", topicId: idOf("topic", 3), mayBeDone: false })
    w.pass(2_000)
    w.crash()
    w.lose([produced("b"), produced("new", { partition: 2 })])
    w.pass(20 * skipSpanMs)
    const count = skipCountIn(w.salvage())
    assert.closeTo(count, 22 * offsetsSkipped, offsetsSkipped)
    assert.deepEqual(w.run(w.log.read()), ["0 a", `${count + 1} b`])
    const ends = w
      .stateOf()
      .storedTopics()
      .map(({ name, partitions }) => [name, partitions.map((each) => each.highWatermark)])
    assert.deepEqual(Object.fromEntries(ends), {
      orders: [count + 2, count + 2, count + 1],
      copy: [0, 0],
      deleted: [count]
    })
  })

  it("aborts open transactions with their offsets, and names their applications", () => {
    const { w } = startBusy()
    const report = w.salvage()
    assert.match(report, /^aborted: 1 open transaction\naborted: .*read_uncommitted: orders\/1 from offset 0$/m)
    assert.include(report, 'restart: every application with a transactional id, including "payments"')
    assert.deepEqual([w.run(w.log.readCommitted()), w.run(w.log.committedOffset)], [["a", ""], undefined])
  })

  it("aborts the copied transactions of a topic that it promotes, and not those of a mirror topic", () => {
    const w = new SalvageWorld()
    w.submit(createTopicOf("copy", 2))
    const topicIds = [TOPIC, idOf("topic", 2)]
    for (const topicId of topicIds) w.configure(MIRRORED, topicId)
    const open = { producerId: 9, producerEpoch: 0, baseSequence: 0, isTransactional: true }
    w.run(w.log.write(topicIds.map((topicId) => copied(0, 0, { ...open, topicId }))))
    w.configure(SEALED)
    w.endArchive().salvage()
    assert.deepEqual([w.values(), w.run(w.log.readCommitted())], ["source", ["", ""]])
    assert.equal(w.stateOf().topicByName("copy")!.partitions[0]!.transactions?.firstOpenOffset, 0)
  })

  it("prepares more partitions and transactions than fit into one entry or into memory", () => {
    const w = new SalvageWorld()
    w.submit(createTopicOf("wide", 2, 9))
    for (const partition of [0, 1, 2, 3, 4]) {
      const transactionalId = `id-${partition}`
      w.submit({ ...initProducerOf(w.state), transactionalId })
      const { producerId, producerEpoch } = w.state.transactions.get(transactionalId)!
      const partitions = [partition, 8].map((each) => ({ topicId: idOf("topic", 2), partition: each }))
      const request = { transactionalId, producerId, producerEpoch, seenSeq: w.state.seq }
      w.submit({ kind: "extend-transaction", ...request, partitions, groupIds: [] })
    }
    w.endArchive()
    lowerLimits({ markersPerEntry: 3, commandsPerEntry: 2, residentRunsMax: 4 })
    const report = w.salvage()
    assert.include(report, "aborted: 5 open transactions")
    const state = w.stateOf()
    assert.isEmpty([...state.transactions.values()])
    assert.deepEqual(
      state.topicByName("wide")!.partitions.map(({ highWatermark }) => highWatermark - skipCountIn(report)),
      [1, 1, 1, 1, 1, 0, 0, 0, 5]
    )
  })

  it.each(["the archive", "only the lost rows"])("fences a transactional producer that %s knew", (knower) => {
    const w = new SalvageWorld()
    w.submit(SHORT_PRODUCER_IDS)
    if (knower === "the archive") w.run(w.log.init)
    w.endArchive().run(w.log.init)
    const { producerId, producerEpoch } = w.state.transactions.get("payments")!
    w.salvage()
    const state = w.stateOf()
    const request = { transactionalId: "payments", producerId, producerEpoch, seenSeq: state.seq }
    const commands = [
      { kind: "extend-transaction", ...request, partitions: [{ topicId: TOPIC, partition: 0 }], groupIds: [] },
      { kind: "end-transaction", ...request, outcome: "committed", bumpsEpoch: true },
      { kind: "init-producer", ...request, owner: 0, timeoutMs: 60_000, current: { producerId, producerEpoch } }
    ] as const
    const results = commands.map((command) => decide(state, [command], { nowMs: state.timeMs }).results[0]!.result)
    assert.deepEqual(results, ["unknown-producer", "unknown-producer", "fenced"])
    assert.isAbove(state.nextProducerId, producerId)
  })

  // After a change of leader, batch 2 can arrive before batch 1. librdkafka would take its acknowledgement for both.
  it("accepts no batch behind a gap in a producer's sequences, and names the producers that must restart", () => {
    const w = new SalvageWorld()
    w.endArchive().lose([sequenced("a", 0)])
    assert.include(w.salvage(), "restart: idempotent producers that use librdkafka")
    const state = w.stateOf()
    const batches = [0, 2, 1, 2].map((baseSequence) => batchOf({ producerId: 1, producerEpoch: 0, baseSequence }))
    const commit = { ...commitOf(9, [runOf(batches)]), createdAtMs: state.timeMs }
    assert.deepEqual(
      decide(state, [commit], { nowMs: state.timeMs }).results[0]!.runs[0].map(({ result }) => result),
      ["duplicate", "outOfOrderSequence", "accepted", "accepted"]
    )
  })

  it("names the producers that cannot continue at an older format level", () => {
    const w = new SalvageWorld({ formatLevel: 6 })
    assert.include(w.endArchive().salvage(), "restart: idempotent producers that use librdkafka")
  })
})

describe("after an incomplete rebuild, the owner of a topic", () => {
  it.each([
    ["fed back", "unconfirmed", {}, true],
    ["held for a rollback", "unconfirmed", { [config.MIRROR_HOLD_CONFIG]: "1 hold" }, true],
    ["sealed", "unconfirmed", SEALED, undefined],
    ["sealed, with its promotion recorded", "unconfirmed", SEALED, true],
    ["mirrored", "the source", MIRRORED, undefined],
    ["rolled back", "the source", { ...MIRRORED, [config.MIRROR_TERM_CONFIG]: "1" }, true],
    ["promoted without a way back", "this cluster", {}, false]
  ])("that was %s is %s", (_, owner, configs, isFedBack) => {
    const w = new SalvageWorld()
    if (isFedBack !== undefined) w.submit(promotionCommandOf(w.state, { isFedBack }))
    w.configure(configs)
    w.endArchive().lose("own")
    assert.equal(w.salvage().includes("meridian mirror confirm-owner old --topic orders"), owner === "unconfirmed")
    const state = w.stateOf()
    const topic = state.topicById(TOPIC)!
    const ownerHere = unconfirmedMirrorOf(topic) === "old" ? "unconfirmed" : "this cluster"
    assert.equal(topic.configs.has(config.MIRROR_CONFIG) ? "the source" : ownerHere, owner)
    assert.isEmpty(fedBackTopicsOf(state, "old"))
    assert.sameMembers([w.values(), ...w.refused()].filter(Boolean), [
      w.values() === "own" ? "own" : "mirror: own in b1,b2"
    ])
  })
})

it("every slow step reports its progress", () => {
  const { w } = startBusy()
  w.flushIndex()
  w.pass(2_000)
  w.crash()
  w.lose("b")
  const delayMs = recoveryLimits.progressMs + 1
  for (const plan of Object.values(w.faults)) plan.add({ fault: { kind: "delay", ms: 3_000 } })
  const existing = decorated(w.log.store, (_, call) => Effect.delay(call, delayMs))
  const report = w.rebuild({ existing })
  assert.include(report, STARTS)
  const steps = new Set(Array.from(report.matchAll(/^(.*?): .*after \d+ s$/gm), ([, label]) => label))
  assert.includeMembers(
    [...steps],
    [
      "reading the archive",
      "loading the archive",
      "replaying the archive",
      "salvaging segments",
      "archiving the database"
    ]
  )
  assert.match(report, /^salvaging segments: \d records? restored, up to \S+ after 5 s$/m)
  assert.match(report, /^loading the archive: \d+ ?% after \d+ s$/m)
})
