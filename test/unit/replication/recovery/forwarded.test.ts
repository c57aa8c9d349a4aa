/**
 * Goal: a recovery keeps one of a batch and the copy of its forwarded retry, and both if their records differ.
 * Method: see recovery-world.ts.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { TOPIC } from "../../log/log-builders.ts"
import { copied, mirroredWorld, produced, sequenced } from "./recovery-world.ts"

const CONSENT = { accept: true, acceptGaps: true }

/** `own N` is a producer's batch with sequence N, and `retry N at O` is the copy of its forwarded retry at offset O. */
it.live.each([
  ["replace their first attempts", "own 1, own 2, copy 3, retry 1 at 4, retry 2 at 5", "source 3, retry 1, retry 2"],
  ["do not overtake other failed writes", "own 1, plain, retry 1 at 3, copy 4, copy 5", "plain, own 1, source 5"],
  ["follow a newer segment that the log accepted", "own 1, plain, copy 4, retry 1 at 5", "plain, source 4, retry 1"],
  ["give way to first attempts if their offsets are taken", "plain, own 1, retry 1 at 3", "plain, own 1"],
  ["keep the order after another promotion", "copy 3, own 1, own 2, retry 1 at 4", "source 3, own 1, own 2"],
  ["leave a gap for a lost record", "own 1, retry 1 at 4, copy 5", "retry 1, source 5"],
  ["follow the gap of a damaged segment", "damaged, own 1, own 2, retry 1 at 4, retry 2 at 5", "retry 1, retry 2"],
  ["are listed if they repeat a record", "own 1 + plain, retry 1 at 5", "own 1, plain, retry 1"]
] as const)("after a rollback, the copies of forwarded retries %s", ([_name, segments, expected]) =>
  Effect.gen(function* () {
    const { backup, put, recover, read, storeOf, state } = yield* mirroredWorld
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    yield* backup.settle([{ kind: "allocate-producer-ids" }])
    const clientId = backup.state.nextProducerId - 1
    const producerId = forwardedIdOf({ clusterId: backup.clusterId, term: 1 }, clientId)
    const batchOf = (text: string): SegmentBatch => {
      const [number = 0, offset = 0] = text.match(/\d+/g)?.map(Number) ?? []
      if (text === "plain") return produced(text)
      if (text.startsWith("own")) return sequenced(text, number, { producerId: clientId })
      if (text.startsWith("copy")) return copied(number, number)
      const records = [{ key: null, value: Buffer.from(`own ${number}`) }]
      return copied(offset, offset, { producerId, producerEpoch: 0, baseSequence: number, records })
    }
    yield* put(1, [copied(0, 1)])
    for (const [index, text] of ["own 0", ...segments.split(", ")].entries()) {
      if (text !== "damaged") yield* put(2 + index, text.split(" + ").map(batchOf))
      else yield* storeOf("b1").put(yield* put(2 + index, [produced(text)], { holders: [] }), [Buffer.from(text)])
    }
    const isListed = (yield* recover(CONSENT)).includes("the mirror's copy of their retry may repeat")
    assert.equal(isListed, expected.includes("own 1") && expected.includes("retry 1"))
    const [partition] = (yield* state).topicById(TOPIC).partitions
    const nameOf = (line: string): string => {
      const { isCopied } = partition.run(partition.runIndexOf(Number.parseInt(line)))
      return line.replace(/^\d+ /, "").replace("own", isCopied ? "retry" : "own")
    }
    assert.equal((yield* read()).slice(3).map(nameOf).join(", "), expected)
  })
)

/** `copy` is the copy of a write that was forwarded in `term`. `reused` and `retry` have its sequence number. */
it.live.each([
  ["is restored if it follows a refused copy", 0, "copy, reused", "source 2, reused", /out of sequence at 0/],
  [
    "is restored if it follows a refused copy after a rollback",
    1,
    "own, copy, reused",
    "own, source 3, reused",
    /out of sequence at 0/
  ],
  [
    "is restored if it precedes a refused copy after a rollback",
    1,
    "own, reused, copy",
    "own, source 3, reused",
    /out of sequence at 0/
  ],
  [
    "is restored if it displaces a later copy",
    1,
    "own, reused, copy, next",
    "own, source 3, reused",
    /offsets 4 to 4 are missing/
  ],
  [
    "is restored if it follows an overtaken copy",
    0,
    "own, copy, reused",
    "own, source 2, reused",
    /out of sequence at 0/
  ],
  [
    "does not replace the copy that it overtakes",
    0,
    "reused, copy",
    "reused, source 2",
    /source offsets 2 to 2 are carried over/
  ],
  ["is dropped if it is a retry", 0, "own, copy, retry", "own, source 2", /are duplicates/]
] as const)("a batch with the sequence number of a copy %s", ([_name, term, segments, expected, line]) =>
  Effect.gen(function* () {
    const { backup, put, recover, read } = yield* mirroredWorld
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    yield* backup.settle([{ kind: "allocate-producer-ids" }])
    const clientId = backup.state.nextProducerId - 1
    const producerId = forwardedIdOf({ clusterId: backup.clusterId, term }, clientId)
    const copy = copied(2 + term, 2 + term, { producerId, producerEpoch: 0, baseSequence: 0 })
    const [reused, retry] = ["reused", "source 2"].map((value) => sequenced(value, 0, { producerId: clientId }))
    const batches = { own: produced("own"), copy, reused, retry, next: copied(4, 4) }
    yield* put(1, [copied(0, 1)])
    for (const [index, name] of segments.split(", ").entries()) yield* put(2 + index, [batches[name]])
    for (const flags of [{}, CONSENT]) assert.match(yield* recover(flags), line)
    const values = (yield* read()).slice(2).map((each) => each.replace(/^\d+ /, ""))
    assert.equal(values.join(", "), expected)
  })
)

it.live("a resumed recovery drops the retry of a batch that its first invocation has carried over", () =>
  Effect.gen(function* () {
    const { backup, put, recover, read } = yield* mirroredWorld
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    yield* backup.settle([{ kind: "allocate-producer-ids" }])
    const clientId = backup.state.nextProducerId - 1
    const producerId = forwardedIdOf({ clusterId: backup.clusterId, term: 0 }, clientId)
    const copy = copied(2, 2, { producerId, producerEpoch: 0, baseSequence: 0 })
    for (const [index, batch] of [copied(0, 1), produced("own"), copy].entries()) yield* put(1 + index, [batch])
    yield* recover(CONSENT)
    yield* put(4, [sequenced("source 2", 0, { producerId: clientId })])
    yield* recover(CONSENT)
    assert.deepEqual((yield* read()).slice(2), ["2 own", "3 source 2"])
  })
)

/** The producer's last batch takes offset 3. If the rollback refused that batch, a lost record had this offset. */
it.live.each([
  ["is listed if it is late", { second: 100 }, true],
  ["is listed if it has a new epoch", { producerEpoch: 1, baseSequence: 0 }, true],
  ["is listed if its producer id is ambiguous", { level: 5 }, true],
  ["is not listed if it has the next sequence", { baseSequence: 2 }, false]
] as const)("after a rollback, a copy that follows its producer's batch %s", ([_name, options, isListed]) =>
  Effect.gen(function* () {
    const { second, level, ...fields } = { second: 4, level: 6, producerEpoch: 0, baseSequence: 1, ...options }
    const { backup, put, recover } = yield* mirroredWorld
    yield* level === 5
      ? backup.append([{ kind: "producer-ids-allocated", first: 0, count: 1_000 }])
      : backup.settle([{ kind: "raise-format", level }, { kind: "allocate-producer-ids" }])
    const clientId = backup.state.nextProducerId - 1
    yield* backup.settle([{ kind: "raise-format", level: 6 }])
    const producerId = forwardedIdOf({ clusterId: backup.clusterId, term: 1 }, clientId)
    yield* put(1, [copied(0, 1)])
    for (const sequence of [0, 1]) yield* put(2 + sequence, [sequenced("own", sequence, { producerId: clientId })])
    yield* put(second, [copied(4, 4, { producerId, ...fields })])
    const report = yield* recover({ accept: true })
    assert.match(report, isListed ? /up to offset 3 .* may repeat at offset 4[^]*FAILED/ : /agents can start now/)
    assert.include(report, "uncertain: failed writes are restored too")
  })
)
