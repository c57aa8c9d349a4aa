/**
 * Goal: a snapshot cuts no transaction, holds producers back only for a limited time, and keeps its records whoever
 * tries to delete them. Method: commands against a log state with the topic "orders" of two partitions.
 */
import { assert, describe, it } from "vitest"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { type Command } from "#core/log/format/command.ts"
import { decodeCommand, decodeResult, encodeCommand, encodeResult } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { type RewritePlan, type RewriteStep } from "#core/log/features/rewrites/format.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { Snapshots } from "#core/log/features/snapshots/snapshots.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { rangesOf } from "#replication/snapshots/snapshot-command.ts"
import { digest } from "../../../../support/log-digest.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { bodyOf, restored } from "../../checkpoint/checkpoint-builders.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  createTopicOf,
  idempotent,
  idOf,
  NOW_MS,
  randomOf,
  runOf,
  settle,
  stateWithTopic,
  TOPIC
} from "../../log-builders.ts"
import { deleteSnapshot, requestOf, takeSnapshot, TTL_MS, WAIT_MS } from "./snapshot-builders.ts"
import { placeOf, type ProducerDriver, producerOf, stateWithTransactions } from "../transactions/transaction-driver.ts"
import { readGolden } from "../../goldens.ts"
import { type CommitSegment, type CommitSegmentResult } from "#core/log/features/segments/format.ts"

const OTHER = idOf("topic", 2)
const SETTLE: Command = { kind: "settle-snapshot" }

let segments = 1_000_000

const plainRecords = (count: number, partition = 0): CommitSegment =>
  commitOf((segments += 1), [runOf([batchOf({ offsetCount: count })], { partition })])

const resultsOf = (state: MutableLogState, ...commands: ReadonlyArray<Command>): string =>
  settle(state, commands)
    .map((each) => ("starts" in each ? each.starts[0]!.result : (each as { result: string }).result))
    .join(" ")

const deleteBelow = (offset: number): Command => ({
  kind: "delete-records",
  starts: [{ ...placeOf(0), offset, position: 0 }]
})

const DELETE_TOPIC: Command = { kind: "delete-topic", topicId: TOPIC, mayBeDone: false }

/** Writes a transaction's next batch to a partition, as a client of either protocol does. */
const write = (producer: ProducerDriver, partition = 0, topicId = TOPIC): string => {
  if (producer.protocol === 1) producer.add({ partitions: [{ topicId, partition }], groupIds: [] })
  return producer.produceNext(partition, topicId)
}

describe("a snapshot", () => {
  it("has the log start and the high watermark of every partition, without the records of its own entry", () => {
    const state = stateWithTransactions()
    settle(state, [plainRecords(5), plainRecords(2, 1), deleteBelow(3)])
    assert.equal(resultsOf(state, requestOf("daily")), "requested")
    const snapshotId = state.seq
    settle(state, [plainRecords(9)], NOW_MS + 7)
    assert.deepEqual(state.snapshots.named("daily"), {
      snapshotId,
      name: "daily",
      takenAtMs: NOW_MS + 7,
      expiresAtMs: NOW_MS + 7 + TTL_MS,
      topics: [{ topicId: TOPIC, startOffsets: [3, 0], endOffsets: [5, 2] }]
    })
  })

  it("starts at the requested offsets, as far as they are within the partition", () => {
    const state = stateWithTransactions()
    settle(state, [plainRecords(5), plainRecords(2, 1)])
    const snapshot = takeSnapshot(state, "daily", { topics: [{ topicId: TOPIC, startOffsets: [4, 9] }] })
    assert.deepEqual(snapshot!.topics[0]!.startOffsets, [4, 2])
  })

  it("is unchanged by a repeated request, and by a repeated deletion of its predecessor", () => {
    const state = stateWithTransactions()
    assert.equal(resultsOf(state, requestOf("daily"), requestOf("daily"), requestOf("other")), "requested exists busy")
    assert.equal(resultsOf(state, requestOf("daily")), "exists")
    const deletion: Command = { kind: "delete-snapshot", snapshotId: state.snapshots.named("daily")!.snapshotId }
    settle(state, [deletion])
    const successor = takeSnapshot(state, "daily")
    settle(state, [deletion])
    assert.deepEqual(state.snapshots.taken, [successor!])
  })

  it("is refused for a deleted topic", () => {
    assert.equal(resultsOf(stateWithTransactions(), DELETE_TOPIC, requestOf("daily")), "deleted unknown-topic")
  })

  it.for([{ snapshotsMax: 2 }, { snapshotPartitionsMax: 5 }])("is refused beyond %o", (limit, { onTestFinished }) => {
    onTestFinished(changeLimits(limit))
    const state = stateWithTransactions()
    for (const name of ["first", "second"]) assert.isDefined(takeSnapshot(state, name))
    assert.equal(resultsOf(state, requestOf("third")), "full")
  })

  it("of a mirror topic ends at the last stable offset, without waiting for the source's transactions", () => {
    const state = stateWithTransactions()
    const resource = { type: "topic", name: TOPIC } as const
    settle(state, [
      { kind: "configure", resource, before: createTopicOf("orders").configs, after: [[MIRROR_CONFIG, "legacy"]] }
    ])
    const copied = { expectedOffset: 0, transactions: [{ kind: "begun", producerId: 7, offset: 3 }] } as const
    settle(state, [commitOf(1, [runOf([batchOf({ offsetCount: 5 })], { copied })])])
    assert.deepEqual(takeSnapshot(state, "daily")!.topics[0]!.endOffsets, [3, 0])
  })

  it.for([5, 6])("remembers a mirror topic after its promotion only from format level 6 (level %i)", (level) => {
    const state = stateWithTopic(level)
    const resource = { type: "topic", name: TOPIC } as const
    const mirrored = [[MIRROR_CONFIG, "legacy"]] as const
    settle(state, [{ kind: "configure", resource, before: createTopicOf("orders").configs, after: mirrored }])
    assert.isTrue(rangesOf(state, takeSnapshot(state, "before")!).topics[0]!.isMirror)
    settle(state, [{ kind: "configure", resource, before: mirrored, after: [] }])
    takeSnapshot(state, "after")
    for (const each of [state, restored(encodeCheckpoint(state))]) {
      const reported = each.snapshots.taken.map((snapshot) => rangesOf(each, snapshot).topics[0]!.isMirror)
      assert.deepEqual(reported, [level === 6, false])
    }
  })
})

describe.each([1, 2] as const)("a pending snapshot, in transaction protocol %i,", (protocol) => {
  /** "early" has records in partition 0 when the snapshot is requested, and "late" has none. */
  const setUp = () => {
    const state = stateWithTransactions()
    settle(state, [createTopicOf("other", 2)])
    const [early, late] = [producerOf(protocol, state, "early"), producerOf(protocol, state, "late")]
    write(early)
    assert.isUndefined(takeSnapshot(state, "daily"))
    return { state, early, late }
  }

  it("lets an open transaction finish, holds back a new one, and is taken between the two", () => {
    const { state, early, late } = setUp()
    assert.deepEqual([write(late), write(early, 1)], ["snapshotPending", "accepted"])
    early.end("committed")
    assert.equal(write(late), "accepted")
    assert.deepEqual(state.snapshots.named("daily")!.topics[0]!.endOffsets, [2, 2])
  })

  it("holds back the next transaction of a producer that it has waited for", () => {
    const state = stateWithTransactions()
    const [first, second] = [producerOf(protocol, state, "first"), producerOf(protocol, state, "second")]
    for (const producer of [first, second]) write(producer)
    takeSnapshot(state, "daily")
    first.end("aborted")
    assert.equal(write(first), "snapshotPending")
  })

  it("holds back neither other topics nor producers without transactions", () => {
    const { state, late } = setUp()
    assert.equal(write(late, 0, OTHER), "accepted")
    assert.equal(late.send(plainRecords(1)), "accepted")
    assert.equal(late.send(commitOf(1, [runOf([idempotent(900, 0, 0)])])), "accepted")
    assert.isDefined(state.snapshots.pending)
  })

  it.each([WAIT_MS, -WAIT_MS])("is abandoned by the first batch after the clock has moved by %i ms", (movedMs) => {
    const { state, late } = setUp()
    if (protocol === 1) late.add()
    const send = (databaseMs: number): string => {
      const options = { nowMs: Math.max(NOW_MS, databaseMs), databaseMs }
      const { effects, results } = decide(state, [late.commands.produce(0)], options)
      applyEffects(state, effects)
      return (results[0] as CommitSegmentResult).runs[0]![0]!.result
    }
    assert.equal(send(NOW_MS + movedMs - Math.sign(movedMs)), "snapshotPending")
    assert.equal(send(NOW_MS + movedMs), "accepted")
    assert.deepEqual([state.snapshots.pending, state.snapshots.taken], [undefined, []])
  })

  it("does not let a producer's second batch overtake the batch that was held back", () => {
    const { early, late } = setUp()
    write(late)
    early.end("committed")
    assert.deepEqual(
      [late.produce(1), late.produce(0), late.produce(1)],
      ["outOfOrderSequence", "accepted", "accepted"]
    )
  })

  /** Returns the results of the sequences, after "late" was held back at a sequence above 0 and the snapshot is taken. */
  const resultsAfter = (heldSequence: number, sequences: ReadonlyArray<number>): ReadonlyArray<string> => {
    const { state, early, late } = setUp()
    if (protocol === 1) late.add()
    assert.equal(late.produce(heldSequence), "snapshotPending")
    assert.equal(digest(restored(encodeCheckpoint(state))), digest(state))
    early.end("committed")
    return late.sendAll(sequences.map((sequence) => late.commands.produce(sequence)))
  }

  // In protocol 2, each transaction starts at sequence 0.
  const retried = protocol === 1 ? "accepted" : "outOfOrderSequence"

  it("does not let the next batch of a forgotten producer overtake the batch that was held back", () => {
    assert.deepEqual(resultsAfter(7, [8, 7, 8]), ["outOfOrderSequence", retried, retried])
  })

  it("accepts a forgotten producer's earlier batch that had not reached the sequencer", () => {
    assert.deepEqual(resultsAfter(8, [9, 7, 8]), ["outOfOrderSequence", retried, retried])
  })

  it.each([1, 2, 3])("cuts none of many overlapping transactions, seed %i", (seed) => {
    const random = randomOf(seed)
    const state = stateWithTransactions()
    type Records = Array<{ readonly partition: number; readonly offset: number }>
    const producers = ["a", "b", "c", "d"].map((id) => ({
      driver: producerOf(protocol, state, id),
      current: [] as Records
    }))
    const transactions: Array<Records> = []
    let held = 0
    for (let step = 0; step < 400; step += 1) {
      if (step % 40 === 20) settle(state, [requestOf(`step-${step}`)])
      const { driver, current } = producers[Math.floor(random() * producers.length)]!
      const partition = Math.floor(random() * 2)
      if (current.length > 1 && random() < 0.5) {
        driver.end("committed")
        transactions.push(current.splice(0))
      } else if (write(driver, partition) === "accepted") {
        current.push({ partition, offset: state.topicById(TOPIC)!.partitions[partition]!.highWatermark - 1 })
      } else held += 1
    }
    assert.isAbove(state.snapshots.taken.length, 6)
    assert.isAbove(held, 10)
    for (const { topics } of state.snapshots.taken) {
      for (const records of transactions) {
        const sides = new Set(records.map(({ partition, offset }) => offset < topics[0]!.endOffsets[partition]!))
        assert.equal(sides.size, 1)
      }
    }
  })
})

describe("the records of a snapshot", () => {
  it("cannot be deleted, not even in the entry that takes the snapshot, until the last snapshot is deleted", () => {
    const state = stateWithTransactions()
    settle(state, [plainRecords(9)])
    assert.equal(resultsOf(state, requestOf("first"), DELETE_TOPIC), "requested in-snapshot")
    assert.equal(resultsOf(state, deleteBelow(1), DELETE_TOPIC), "in-snapshot in-snapshot")
    takeSnapshot(state, "second", { topics: [{ topicId: TOPIC, startOffsets: [4] }] })
    assert.equal(resultsOf(state, deleteBelow(4)), "in-snapshot")
    deleteSnapshot(state, "first")
    assert.equal(resultsOf(state, deleteBelow(5), deleteBelow(4), DELETE_TOPIC), "in-snapshot deleted in-snapshot")
    deleteSnapshot(state, "second")
    assert.equal(resultsOf(state, deleteBelow(9), DELETE_TOPIC), "deleted deleted")
  })

  it("do not include the partitions that are added later", () => {
    const state = stateWithTransactions()
    takeSnapshot(state, "daily")
    settle(state, [{ kind: "create-partitions", topicId: TOPIC, partitions: 3, mayBeDone: false }, plainRecords(4, 2)])
    assert.equal(
      resultsOf(state, { kind: "delete-records", starts: [{ ...placeOf(2), offset: 4, position: 0 }] }),
      "deleted"
    )
  })

  const planId = idOf("nonce", 1)
  const rewrite = (step: Omit<RewriteStep, "planId">): Command => ({
    kind: "rewrite",
    step: { planId, ...step } as RewriteStep
  })
  const [SEALED, SWAPPED] = [rewrite({ name: "sealed" }), rewrite({ name: "swapped" })]

  /** Returns a log state with one run in an index page, and the steps that plan its rewrite and write the output. */
  const rewritable = (kind: RewritePlan["kind"]) => {
    const state = stateWithTransactions()
    settle(state, [plainRecords(4)])
    settle(state, [{ kind: "indexed", throughSeq: state.seq }])
    const piece = { ...placeOf(0), generation: 3, baseOffset: 0, nextOffset: 4, inputBytes: 1_000, position: 1_000 }
    const outputs = [{ segmentId: idOf("segment", 1), pieces: [piece] }]
    const plan = { kind, createdAtMs: NOW_MS, bucketSet: "quorum", parameters: [], outputs }
    const runs = [{ byteLength: 100, crc: 7, maxTimestampMs: -1 }]
    const output = { segmentBytes: 236, appendTimeMs: NOW_MS, blockOffsets: [8, 108], runs }
    const written = { name: "written", bucket: "east", outputs: [output] } as const
    return { state, steps: [rewrite({ name: "planned", plan } as RewriteStep), rewrite(written)] }
  }

  it("are not compacted by a new plan, or by a plan that was not sealed yet", () => {
    const { state, steps } = rewritable("compact")
    assert.equal(resultsOf(state, ...steps), "done done")
    assert.isDefined(takeSnapshot(state, "daily"))
    assert.equal(resultsOf(state, SEALED, rewrite({ name: "dropped" }), steps[0]!), "refused done refused")
    deleteSnapshot(state, "daily")
    assert.equal(resultsOf(state, ...steps, SEALED), "done done done")
  })

  it("are chosen only after a sealed compaction plan is swapped", () => {
    const { state, steps } = rewritable("compact")
    assert.equal(resultsOf(state, ...steps, requestOf("daily"), SEALED), "done done requested done")
    settle(state, [SETTLE])
    assert.equal(resultsOf(state, SWAPPED), "done")
    assert.isEmpty(state.snapshots.taken)
    settle(state, [SETTLE])
    assert.isDefined(state.snapshots.named("daily"))
  })

  it("are still merged", () => {
    const { state, steps } = rewritable("merge")
    takeSnapshot(state, "daily")
    assert.equal(resultsOf(state, ...steps, SEALED, SWAPPED), "done done done done")
  })
})

describe("the bytes of snapshots", () => {
  const requested = requestOf("next", { topics: [{ topicId: TOPIC, startOffsets: [4, 0] }] })

  it("in an entry never change", () => {
    const { name, ttlMs, waitMs, topics } = requested
    const effects = [
      { kind: "snapshot-taken", atMs: NOW_MS },
      { kind: "snapshot-removed", snapshotId: 300 },
      { kind: "snapshot-requested", name, ttlMs, waitMs, topics, requestedAtMs: NOW_MS }
    ] as const
    assert.equal(encodeEntry(effects).toString("hex"), readGolden("entry-v1-snapshots"))
    assert.deepEqual(decodeEntry(Buffer.from(readGolden("entry-v1-snapshots"), "hex")), effects)
  })

  it("of a snapshot's mirror topics never change", () => {
    const state = stateWithTransactions()
    takeSnapshot(state, "daily")
    state.snapshots = new Snapshots([{ ...state.snapshots.taken[0], mirrorTopicIds: [TOPIC] }], undefined)
    assert.include(bodyOf(state).toString("hex"), readGolden("checkpoint-sections-snapshot-mirrors"))
    assert.deepEqual(restored(encodeCheckpoint(state)).snapshots.taken[0].mirrorTopicIds, [TOPIC])
  })

  it("in a checkpoint never change, and restore the taken and the pending snapshots", () => {
    const state = stateWithTransactions()
    settle(state, [commitOf(1, [runOf([batchOf({ offsetCount: 5 })])]), deleteBelow(3)])
    takeSnapshot(state, "daily")
    settle(state, [requested])
    assert.isTrue(bodyOf(state).toString("hex").endsWith(readGolden("checkpoint-sections-snapshots")))
    const copy = restored(encodeCheckpoint(state))
    assert.deepEqual([copy.snapshots.taken, copy.snapshots.pending], [state.snapshots.taken, state.snapshots.pending])
    assert.equal(digest(copy), digest(state))
    assert.equal(resultsOf(copy, deleteBelow(4)), "in-snapshot")
  })

  it("of commands and results survive the way to the sequencer and back", () => {
    const state = stateWithTransactions()
    settle(state, [plainRecords(9)])
    const deletion = { kind: "delete-snapshot", snapshotId: 300 } as const
    for (const command of [requested, SETTLE, deletion, DELETE_TOPIC, deleteBelow(9)] as Array<typeof requested>) {
      assert.deepEqual(decodeCommand(encodeCommand(command)), command)
      const [result] = settle(state, [command])
      assert.deepEqual(decodeResult(command, encodeResult(command, result as never)), result)
    }
  })

  it("stop the log state if they do not fit it", () => {
    const taken = { kind: "snapshot-taken", atMs: NOW_MS } as const
    assert.throws(() => applyEffects(stateWithTransactions(), [taken]), /no snapshot is pending/)
    const state = stateWithTransactions()
    takeSnapshot(state, "daily")
    assert.throws(() => applyEffects(state, [{ kind: "topic-deleted", topicId: TOPIC }]), /is in a snapshot/)
  })
})
