/**
 * Goal: a restored log state equals one that applied the whole log, even while readers hold its partitions. Bytes that
 * are not exactly one valid checkpoint change nothing.
 * Method: seeded histories are restored at many seqs, and continue beside a state that was never restored. Chunks are
 * truncated, changed bit by bit, mixed up, and changed under valid checksums.
 */
import { assert, describe, it } from "vitest"
import {
  CheckpointError,
  checkpointSlices,
  decodeCheckpoint,
  encodeCheckpoint,
  restoreLogState
} from "#core/log/checkpoint/checkpoint.ts"
import { encodeBody, captureState } from "#core/log/checkpoint/checkpoint-body.ts"
import { cutChunks, joinChunks } from "#core/log/checkpoint/checkpoint-chunks.ts"
import { changeLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { type Command } from "#core/log/format/command.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { crc32c } from "#core/records/crc32c.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  createTopicOf,
  genesisAt,
  idOf,
  NOW_MS,
  randomOf,
  rowAfter,
  runOf,
  settle,
  stateWithTopic,
  TOPIC
} from "../log-builders.ts"
import { assertSound, bodyOf, decodeBody, goldenOf, hexOf, rememberedOf, restored } from "./checkpoint-builders.ts"
import { stateOf, historyOf } from "../log-history.ts"
import { scaled } from "../../../support/random-runs.ts"

/** The long loops check every fifth case, or all cases with MERIDIAN_TEST_SCALE=10. */
const STRIDE = scaled(1) > 1 ? 1 : 5

const applyOn = (logState: MutableLogState, rows: ReadonlyArray<LogRow>): MutableLogState => {
  for (const row of rows) if (row.seq > logState.seq) applyRow(logState, row)
  return logState
}

describe("the histories of these tests", () => {
  it("cover every part of a checkpoint", () => {
    const states = [1, 2, 3, 4, 5].map((seed) => historyOf(seed, { isSteady: true }).state)
    const partitions = states.flatMap((logState) => logState.topics().flatMap((topic) => topic.partitions))
    const runs = partitions.flatMap((each) => Array.from({ length: each.runCount }, (_, index) => each.run(index)))
    const isAny = {
      topics: states.every((logState) => logState.topics().length > 1),
      deletedTopics: states.some((logState) => logState.deletedTopicIds.size > 0),
      epochs: states.some((logState) => logState.epoch > 1 && logState.holder !== undefined),
      droppedRuns: partitions.some((each) => each.residentOffset > 0 && each.residentOffset < each.highWatermark),
      idlePartitions: partitions.some((each) => each.highWatermark > 0 && each.runCount === 0),
      excluded: runs.some((run) => run.excluded.length > 0),
      appendTimes: runs.some((run) => run.timestampType === "append"),
      sharedSegments: runs.some((run) => runs.some((other) => other !== run && other.segment === run.segment)),
      producers: partitions.some((each) => (each.producers?.size ?? 0) > 1),
      forgottenBatches: partitions.some((each) =>
        [...(each.producers?.entries() ?? [])].some(([, state]) => state.acceptedCount > rememberedOf(state))
      ),
      groups: states.some((logState) =>
        [...logState.groups()].some((group) => group.records.size > 0 && group.offsets.size > 0)
      ),
      notes: states.some((logState) =>
        [...logState.groups()].some(({ offsets }) => [...offsets].some((each) => each.metadata !== ""))
      ),
      configs: states.some((logState) => [...logState.configs.values()].length > 1),
      remembered: states.every((logState) => logState.segments.size > 0 && logState.segments.forgottenMs > 0)
    }
    for (const [what, holds] of Object.entries(isAny)) assert.isTrue(holds, what)
  })
})

describe("a restored log state", () => {
  for (const [seed, stepMs] of [
    [1, 5_000],
    [2, 5_000],
    [3, 100],
    [4, 60_000],
    [5, 500_000]
  ] as const) {
    it(`equals the log state that applied every entry, at any seq and after later entries, seed ${seed}`, () => {
      const { rows, state: whole } = historyOf(seed, { stepMs, isSteady: true })
      for (let count = 1; count <= rows.length; count += 23 * STRIDE) {
        const before = stateOf(rows, count)
        const chunks = encodeCheckpoint(before)
        const again = restored(chunks)
        assert.equal(digest(again), digest(before), `at seq ${count}`)
        assert.deepEqual(hexOf(encodeCheckpoint(again)), hexOf(chunks), "equal log states have equal bytes")
        assert.equal(digest(applyOn(again, rows)), digest(whole), `from seq ${count} on`)
      }
    })

    it(`is the same if it is restored in place, from any earlier seq, seed ${seed}`, () => {
      const { rows, state: whole } = historyOf(seed + 50, { stepMs, isSteady: true })
      const chunks = encodeCheckpoint(stateOf(rows, 250))
      for (let behind = 0; behind < 250; behind += 31) {
        const logState = restored(chunks, stateOf(rows, behind))
        assert.equal(digest(applyOn(logState, rows)), digest(whole), `from seq ${behind}`)
      }
    })
  }

  it("keeps the topic and partition objects that readers hold, and reports the partitions that have grown", () => {
    const early = stateWithTopic()
    settle(early, [createTopicOf("doomed", 2, 1), createTopicOf("quiet", 3, 1)])
    const late = restored(encodeCheckpoint(early))
    settle(late, [commitOf(1, [runOf([batchOf({ offsetCount: 7 })], { partition: 1 })])])
    settle(late, [{ kind: "delete-topic", topicId: idOf("topic", 2), mayBeDone: false }])
    settle(late, [{ kind: "create-partitions", topicId: TOPIC, partitions: 5, mayBeDone: false }])
    const topic = early.topicById(TOPIC)!
    const [first, second] = topic.partitions
    const applied = restoreLogState(early, encodeCheckpoint(late))
    assert.equal(early.topicById(TOPIC), topic)
    assert.equal(topic.partitions[0], first)
    assert.equal(topic.partitions[1], second)
    assert.equal(topic.partitions.length, 5)
    assert.equal(second!.highWatermark, 7)
    assert.equal(second!.run(0).segment.segmentId, idOf("segment", 1))
    assert.isUndefined(early.topicByName("doomed"))
    assert.deepEqual(applied.grown, [second!])
    assert.deepEqual(applied.effects, [{ kind: "topic-deleted", topicId: idOf("topic", 2) }])
    assert.equal(digest(early), digest(late))
  })

  it("has the checkpoint's configs, and reports the resources whose configs have changed", () => {
    const early = stateWithTopic()
    const set = (type: "topic" | "broker" | "quota", name: string, value?: string): Command => {
      const before = sortedConfigs(late.configsOf({ type, name }))
      return { kind: "configure", resource: { type, name }, before, after: value === undefined ? [] : [["k", value]] }
    }
    const late = restored(encodeCheckpoint(early))
    for (const logState of [early, late]) settle(logState, [set("quota", "same", "1"), set("quota", "gone", "1")])
    settle(late, [set("topic", TOPIC, "1"), set("broker", "", "2"), set("quota", "gone")])
    const topic = early.topicById(TOPIC)!
    const { effects } = restoreLogState(early, encodeCheckpoint(late))
    assert.deepEqual([...topic.configs], [["k", "1"]])
    assert.deepEqual(effects, [
      { kind: "configured", resource: { type: "quota", name: "gone" }, configs: [] },
      { kind: "configured", resource: { type: "broker", name: "" }, configs: [["k", "2"]] },
      { kind: "configured", resource: { type: "topic", name: TOPIC }, configs: [["k", "1"]] }
    ])
    assert.equal(digest(early), digest(late))
  })

  it("continues from the checkpoint's nonce, and refuses a row that does not follow", () => {
    const { rows } = historyOf(9)
    const again = restored(encodeCheckpoint(stateOf(rows, 100)))
    assert.throws(() => applyRow(again, { ...rows[100]!, prevNonce: idOf("nonce", 77) }), /its predecessor is/)
  })
})

describe("a checkpoint that is made in slices", () => {
  it("holds the log state of its start, whatever entries are applied in the meantime", () => {
    const { rows } = historyOf(11, { entries: 400, isIndexed: false })
    const logState = stateOf(rows, 200)
    const runs = Array.from({ length: 3_000 }, (_, n) => runOf([batchOf()], { byteOffset: n * 10 }))
    settle(logState, [createTopicOf("large", 90, 2)], NOW_MS + 10_000_000)
    for (let n = 0; n < 8; n += 1) {
      const ofTopic = runs.map((run) => ({ ...run, topicId: idOf("topic", 90), partition: n % 2 }))
      settle(logState, [commitOf(100_000 + n, ofTopic, { createdAtMs: NOW_MS + 10_000_000 })], NOW_MS + 10_000_000)
    }
    const expected = hexOf(encodeCheckpoint(logState))
    const before = digest(logState)
    const slices = checkpointSlices(logState)
    let count = 0
    let slice = slices.next()
    while (slice.done !== true) {
      count += 1
      const nowMs = NOW_MS + 10_000_000 + count
      const more = runs.slice(0, 700).map((run) => ({ ...run, topicId: idOf("topic", 90) }))
      settle(logState, [commitOf(200_000 + count, more, { createdAtMs: nowMs })], nowMs)
      if (count === 1) settle(logState, [{ kind: "indexed", throughSeq: logState.seq - 3 }], nowMs)
      if (count === 2) settle(logState, [{ kind: "delete-topic", topicId: idOf("topic", 90), mayBeDone: false }], nowMs)
      slice = slices.next()
    }
    assert.isAbove(count, 3)
    assert.deepEqual(hexOf(slice.value.chunks), expected)
    assert.isAbove([...decodeCheckpoint(slice.value.chunks, { shard: 0, seq: slice.value.seq })].length, 3, "to check")
    assert.equal(digest(restored(slice.value.chunks)), before)
  })
})

/** With another bound of deleted topics that are remembered. */
const keepingDeleted = (count: number, use: () => void): void => {
  const restore = changeLimits({ deletedTopicIdsKept: count })
  try {
    use()
  } finally {
    restore()
  }
}

/** Topics come and go, one after the other; every tenth entry says that the entries before the last nine are in pages. */
const historyOfDeletions = (entries: number): ReadonlyArray<LogRow> => {
  const logState = createLogState(0)
  const rows: Array<LogRow> = []
  const add = (effects: ReadonlyArray<LogEffect>): void => {
    const row = rowAfter(logState, effects)
    rows.push(row)
    applyRow(logState, row)
  }
  add(genesisAt())
  const live: Array<Uuid> = []
  for (let n = 1; n <= entries; n += 1) {
    const topicId = idOf("topic", n)
    if (n % 10 === 0) add([{ kind: "indexed", throughSeq: logState.seq - 9 }])
    else if (n % 10 > 6) add(live.splice(0, 2).map((gone) => ({ kind: "topic-deleted", topicId: gone })))
    else {
      live.push(topicId)
      add([{ kind: "topic-created", topicId, name: `topic-${n}`, partitions: 1, configs: [], createdAtMs: NOW_MS }])
    }
  }
  return rows
}

describe("deleted topics", () => {
  for (const kept of [0, 1, 4, 1_000]) {
    it(`are forgotten beyond ${kept}, the oldest first, once their pages are gone`, () =>
      keepingDeleted(kept, () => {
        const rows = historyOfDeletions(120)
        const logState = createLogState(0)
        const all = new Map<Uuid, number>()
        for (const row of rows) {
          for (const effect of applyRow(logState, row).effects) {
            if (effect.kind === "topic-deleted") all.set(effect.topicId, row.seq)
          }
          const young = [...all].filter(([, seq]) => seq > logState.indexedSeq)
          const old = [...all].filter(([, seq]) => seq <= logState.indexedSeq)
          assert.deepEqual([...logState.deletedTopicIds], [...old.slice(Math.max(0, old.length - kept)), ...young])
        }
        assert.isAbove(all.size, 50)
      }))

    it(`are the same after a restore from any earlier seq, if ${kept} are kept`, () =>
      keepingDeleted(kept, () => {
        const rows = historyOfDeletions(120)
        const expected = digest(stateOf(rows))
        for (let count = 3; count <= rows.length; count += 7) {
          const late = stateOf(rows, count)
          const chunks = encodeCheckpoint(late)
          for (let behind = 0; behind < count; behind += 3 * STRIDE) {
            const logState = stateOf(rows, behind)
            const { effects } = restoreLogState(logState, chunks)
            assert.equal(digest(applyOn(logState, rows)), expected, `from seq ${behind} to ${count}`)
            const gone = stateOf(rows, behind)
              .topics()
              .map(({ topicId }) => topicId)
              .filter((topicId) => late.topicById(topicId) === undefined)
            assert.deepEqual(
              effects,
              gone.map((topicId) => ({ kind: "topic-deleted", topicId }))
            )
          }
        }
      }))
  }

  it("are refused in a checkpoint if there are too many, or if they are out of order", () => {
    const rows = historyOfDeletions(120)
    const logState = stateOf(rows)
    const image = captureState(logState)
    const old = [...logState.deletedTopicIds].filter(([, seq]) => seq <= logState.indexedSeq)
    const body = bodyOf(logState)
    keepingDeleted(old.length, () =>
      assert.equal(decodeBody(body, logState.seq, 8).deletedTopicIds.size, logState.deletedTopicIds.size)
    )
    keepingDeleted(old.length - 1, () =>
      assert.throws(() => decodeBody(body, logState.seq, 8), EntryError, /more than/)
    )
    const slices = encodeBody({ ...image, deletedTopicIds: new Map([...logState.deletedTopicIds].toReversed()) })
    const reversed = slices.next().value as Buffer
    assert.throws(() => decodeBody(reversed, logState.seq, 8), EntryError, /deleted at seq/)
  })
})

describe("the sorted list of topics", () => {
  it("is replaced by that of the checkpoint, even if that is empty", () => {
    const early = stateWithTopic()
    const late = stateWithTopic()
    settle(late, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    assert.equal(early.topics().length, 1)
    restoreLogState(early, encodeCheckpoint(late))
    assert.deepEqual(early.topics(), [])
  })
})

/** A partition of nine records without those below the offset. */
const cutState = (offset: number): MutableLogState => {
  const logState = stateWithTopic()
  settle(logState, [commitOf(1, [runOf([batchOf({ offsetCount: 9 })])])])
  settle(logState, [{ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset, position: 0 }] }])
  return logState
}

describe("a checkpoint that does not fit the log state", () => {
  const refused: ReadonlyArray<
    readonly [why: string, logState: () => MutableLogState, late: () => MutableLogState, message: RegExp]
  > = [
    [
      "of an earlier seq",
      () => stateOf(historyOf(1).rows, 50),
      () => stateOf(historyOf(1).rows, 50),
      /already at seq 50/
    ],
    [
      "of another shard",
      () => createLogState(1),
      () => stateWithTopic(),
      /shard 1 at seq 2: the chunks belong to shard 0/
    ],
    [
      "of a log where topics are missing",
      () => stateWithTopic(),
      () => {
        const logState = createLogState(0)
        applyEffects(logState, genesisAt())
        settle(logState, [])
        for (let n = 0; n < 5; n += 1) settle(logState, [createTopicOf(`other-${n}`, 10 + n)])
        return logState
      },
      /topic 70.* is missing/
    ],
    [
      "of another cluster",
      () => stateWithTopic(),
      () => {
        const logState = stateWithTopic()
        settle(logState, [])
        logState.clusterId = idOf("cluster", 2)
        return logState
      },
      /another cluster/
    ],
    [
      "where a topic lives that was deleted",
      () => {
        const logState = stateWithTopic()
        applyEffects(logState, [{ kind: "topic-deleted", topicId: TOPIC }])
        return logState
      },
      () => {
        const logState = stateWithTopic()
        settle(logState, [])
        settle(logState, [])
        return logState
      },
      /topic 70.* was deleted, but is live in the checkpoint/
    ],
    [
      "where nothing is known of a topic that was deleted, though none can have been forgotten",
      () => {
        const logState = stateWithTopic()
        applyEffects(logState, [{ kind: "topic-deleted", topicId: TOPIC }])
        return logState
      },
      () => {
        const logState = createLogState(0)
        applyEffects(logState, genesisAt())
        for (let n = 0; n < 5; n += 1) settle(logState, [createTopicOf(`other-${n}`, 10 + n)])
        return logState
      },
      /topic 70.* was deleted, but is unknown to the checkpoint/
    ],
    [
      "where a high watermark retreats",
      () => {
        const logState = stateWithTopic()
        settle(logState, [commitOf(1, [runOf([batchOf({ offsetCount: 9 })])])])
        return logState
      },
      () => {
        const logState = stateWithTopic()
        settle(logState, [commitOf(1, [runOf([batchOf()])])])
        settle(logState, [])
        return logState
      },
      /partition 0 of topic .* ends earlier in the checkpoint, at 1/
    ],
    [
      "where a log start goes back",
      () => cutState(5),
      () => {
        const logState = cutState(4)
        settle(logState, [])
        return logState
      },
      /log start of partition 0 of topic .* is lower in the checkpoint/
    ]
  ]
  for (const [why, logState, late, message] of refused) {
    it(`is refused: ${why}`, () => {
      const target = logState()
      const before = digest(target)
      assert.throws(() => restoreLogState(target, encodeCheckpoint(late())), CheckpointError, message)
      assert.equal(digest(target), before)
    })
  }
})

describe("damaged checkpoints", () => {
  const { state: logState } = historyOf(21, { entries: 60, isSteady: true })
  /** In many small chunks. */
  const chunks = cutChunks({ version: 8, shard: 0, seq: logState.seq, body: bodyOf(logState) }, 400)

  const assertRefused = (damaged: ReadonlyArray<Uint8Array>, message = /./): void => {
    const target = createLogState(0)
    const before = digest(target)
    assert.throws(() => restoreLogState(target, damaged), CheckpointError, message)
    assert.equal(digest(target), before, "nothing was applied")
  }
  const changed = (index: number, chunk: Uint8Array): ReadonlyArray<Uint8Array> => chunks.with(index, chunk)

  it("are valid before the tests damage them", () => {
    assert.isAbove(chunks.length, 4)
    assert.equal(digest(restored(chunks)), digest(logState))
  })

  it("are refused if a chunk is truncated or extended", () => {
    for (const [index, chunk] of chunks.entries()) {
      for (let length = 0; length < chunk.length; length += 1) {
        assertRefused(changed(index, chunk.subarray(0, length)), /shard 0 at seq/)
      }
      assertRefused(changed(index, Buffer.concat([chunk, Buffer.alloc(1)])))
    }
  })

  it("are refused whichever bit is changed", () => {
    for (const [index, chunk] of chunks.entries()) {
      for (let at = 0; at < chunk.length; at += 1) {
        const damaged = Buffer.from(chunk)
        damaged[at] = damaged[at]! ^ (1 << (at & 7))
        assertRefused(changed(index, damaged))
      }
    }
  })

  it("are refused when chunks are missing, doubled, in another order, or of another checkpoint", () => {
    const other = stateOf(historyOf(22, { entries: 120 }).rows)
    const others = cutChunks({ version: 8, shard: 0, seq: logState.seq, body: bodyOf(other) }, 600)
    assertRefused([], /no chunks/)
    assertRefused(chunks.slice(0, -1), /of \d+ chunks/)
    assertRefused(chunks.slice(1))
    assertRefused([...chunks, chunks[0]!])
    assertRefused(changed(1, chunks[2]!), /chunk 1 is chunk 2/)
    assertRefused(chunks.toReversed())
    assertRefused(changed(1, others[1]!), /another checkpoint|of \d+ chunks/)
  })

  it("from a newer release are reported as such", () => {
    const newer = Buffer.from(chunks[0]!)
    newer[4] = 99
    assertRefused(changed(0, newer), /at seq \d+|version 99 is unknown to this release/)
    assertRefused(chunks.with(1, newer), /chunk 1: version 99 is unknown to this release/)
  })

  it("are refused if their chunks have different versions", () => {
    const older = Buffer.from(chunks[1]!)
    older[4] = 1
    older.writeUInt32BE(crc32c(older.subarray(0, -4)), older.length - 4)
    assertRefused(changed(1, older), /chunk 1 belongs to another checkpoint/)
    const oldest = chunks.map((chunk) => {
      const changedChunk = Buffer.from(chunk)
      changedChunk[4] = 1
      changedChunk.writeUInt32BE(crc32c(changedChunk.subarray(0, -4)), changedChunk.length - 4)
      return changedChunk
    })
    assertRefused(oldest, /./)
  })

  it("cause no error other than CheckpointError, even under valid checksums", () => {
    const random = randomOf(7)
    const old = joinChunks(goldenOf(1), { shard: 0 })
    for (const { body, seq, version } of [{ body: bodyOf(logState), seq: logState.seq, version: 8 as const }, old]) {
      let refusals = 0
      for (let at = 0; at < body.length; at += STRIDE) {
        const lying = Buffer.from(body)
        lying[at] = lying[at]! ^ (1 + Math.floor(random() * 255))
        try {
          for (const { producers } of decodeBody(lying, seq, version).topics.flatMap((topic) => topic.partitions)) {
            for (const [, state] of producers?.entries() ?? []) assertSound(state)
          }
        } catch (error) {
          assert.instanceOf(error, EntryError)
          refusals += 1
        }
      }
      assert.isAbove(refusals, body.length / STRIDE / 10)
      for (let length = 0; length < body.length; length += STRIDE) {
        assert.throws(() => decodeBody(body.subarray(0, length), seq, version), EntryError)
      }
    }
  })

  it("cause no allocation for a wrong count", () => {
    const body = bodyOf(createLogState(0))
    for (let at = 0; at < body.length; at += 1) {
      const lying = Buffer.concat([body.subarray(0, at), Buffer.from([0xff, 0xff, 0xff, 0x7f]), body.subarray(at + 1)])
      try {
        decodeBody(lying, 0, 4)
      } catch (error) {
        assert.instanceOf(error, EntryError)
      }
    }
  })
})

describe("the format", () => {
  it("keeps seqs above 2^32", () => {
    const body = Buffer.from("body")
    const seq = 2 ** 45 + 7
    const joined = joinChunks(cutChunks({ version: 8, shard: 3, seq, body }), { shard: 3 })
    assert.deepEqual({ ...joined, body: Buffer.from(joined.body) }, { shard: 3, seq, body, version: 8 })
  })

  it("takes few bytes for an idle partition", () => {
    const logState = createLogState(0)
    settle(logState, [createTopicOf("orders", 1, 1)])
    const small = encodeCheckpoint(logState)[0]!.length
    settle(logState, [{ kind: "create-partitions", topicId: TOPIC, partitions: 10_000, mayBeDone: false }])
    assert.isAtMost(encodeCheckpoint(logState)[0]!.length - small, 2 * 10_000)
  })
})
