/**
 * Goal: the log state follows the log exactly, is the same on every agent, and stops at a row that it cannot apply.
 * Method: each invalid row breaks one rule, and must change nothing. A long random history is applied in different
 * portions, and compared by digest. Long-lived tables are filled beyond their limits.
 */
import { assert, describe, it } from "vitest"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { digest } from "../../../support/log-digest.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { applyRow, createLogState, type MutableLogState, LogStopped } from "#core/log/state/log-state.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { configLimits } from "#core/config/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { restored } from "../checkpoint/checkpoint-builders.ts"
import {
  batchOf,
  commitOf,
  createTopicOf,
  applyEffects,
  stateWithTopic,
  idempotent,
  idOf,
  NOW_MS,
  randomOf,
  rowAfter,
  runOf,
  settle,
  TOPIC
} from "../log-builders.ts"
import { type SegmentCommitted } from "#core/log/features/segments/format.ts"

const segmentEffect = (segment: number, run: Partial<SegmentCommitted["runs"][number]>): LogEffect => {
  const { kind: _kind, ...rest } = commitOf(segment, [])
  const runs = [{ ...runOf([batchOf({ offsetCount: 5 })]), baseOffset: 0, excluded: [], ...run }]
  return { ...rest, kind: "segment-committed", appendTimeMs: NOW_MS, runs }
}

const startEffect = (logStartOffset: number, partition = 0): LogEffect => ({
  kind: "log-start-moved",
  topicId: TOPIC,
  partition,
  logStartOffset,
  position: 0
})

const assertStops = (state: MutableLogState, row: LogRow, message: RegExp): void => {
  const before = digest(state)
  assert.throws(() => applyRow(state, row), LogStopped, message)
  assert.equal(digest(state), before, "a refused row changes nothing")
  const sound = rowAfter(state, [])
  assert.throws(() => applyRow(state, sound), LogStopped, message, "a stopped apply stays stopped")
}

const begun = (name: string) =>
  ({ kind: "epoch-begun", holder: { name, session: idOf("segment", 1), region: "east" } }) as const

describe("rows that do not fit", () => {
  const refused: ReadonlyArray<readonly [why: string, row: (state: MutableLogState) => LogRow, message: RegExp]> = [
    ["a gap", (state) => rowAfter(state, [], { seq: state.seq + 2 }), /shard 0 stopped at seq 4: expected seq 3/],
    ["a row again", (state) => rowAfter(state, [], { seq: state.seq }), /expected seq 3/],
    ["another shard", (state) => rowAfter(state, [], { shard: 1 }), /belongs to shard 1/],
    ["a broken chain", (state) => rowAfter(state, [], { prevNonce: idOf("nonce", 99) }), /its predecessor is/],
    ["bytes that are no entry", (state) => rowAfter(state, [], { entry: new Uint8Array(20) }), /version 0 is unknown/],
    ["a second genesis", (state) => rowAfter(state, [{ kind: "genesis", clusterId: idOf("cluster", 2) }]), /genesis/],
    [
      "an unknown topic",
      (state) => rowAfter(state, [segmentEffect(1, { topicId: idOf("topic", 9) })]),
      /does not exist/
    ],
    [
      "an unknown partition",
      (state) => rowAfter(state, [segmentEffect(1, { partition: 2 })]),
      /partition 2 .* does not exist/
    ],
    ["offsets used again or left out", (state) => rowAfter(state, [segmentEffect(1, { baseOffset: 1 })]), /expected 0/],
    [
      "offsets used again within the entry",
      (state) => rowAfter(state, [segmentEffect(1, {}), segmentEffect(2, { baseOffset: 0 })]),
      /offset 0 .* expected 5/
    ],
    [
      "a segment twice",
      (state) => rowAfter(state, [segmentEffect(1, {}), segmentEffect(1, { baseOffset: 5 })]),
      /again/
    ],
    [
      "accepted batches without offsets",
      (state) => rowAfter(state, [segmentEffect(1, { baseOffset: -1 })]),
      /have no offset/
    ],
    ["a log start beyond the end", (state) => rowAfter(state, [segmentEffect(1, {}), startEffect(6)]), /log start 6/],
    [
      "a log start that goes back",
      (state) => rowAfter(state, [segmentEffect(1, {}), startEffect(3), startEffect(2)]),
      /log start 2 .* after 3/
    ],
    ["a log start of no partition", (state) => rowAfter(state, [startEffect(1, 7)]), /partition 7 .* does not exist/],
    [
      "a topic id that was used",
      (state) =>
        rowAfter(state, [
          { kind: "topic-deleted", topicId: TOPIC },
          { ...createTopicOf("new"), kind: "topic-created", createdAtMs: NOW_MS }
        ]),
      /used again/
    ],
    [
      "a name that is taken",
      (state) => rowAfter(state, [{ ...createTopicOf("orders", 2), kind: "topic-created", createdAtMs: NOW_MS }]),
      /is taken/
    ],
    [
      "the deletion of no topic",
      (state) => rowAfter(state, [{ kind: "topic-deleted", topicId: idOf("topic", 9) }]),
      /not/
    ],
    [
      "fewer partitions",
      (state) => rowAfter(state, [{ kind: "partitions-created", topicId: TOPIC, partitions: 2 }]),
      /invalid new partition count/
    ],
    [
      "producer ids with a gap",
      (state) => rowAfter(state, [{ kind: "producer-ids-allocated", first: 1, count: 9 }]),
      /gap/
    ]
  ]
  for (const [why, row, message] of refused) {
    it(`stops for ${why}, and changes nothing`, () => {
      const state = stateWithTopic()
      assertStops(state, row(state), message)
    })
  }

  it("skips a row from an epoch that has ended", () => {
    const state = stateWithTopic()
    applyRow(state, rowAfter(state, [begun("a")], { epoch: 1 }))
    applyRow(state, rowAfter(state, [begun("b")], { epoch: 2 }))
    const deposed = rowAfter(state, [{ kind: "topic-deleted", topicId: TOPIC }], { epoch: 1 })
    const applied = applyRow(state, deposed)
    assert.deepEqual([applied.standing, applied.effects.length], ["void", 0])
    assert.isDefined(state.topicById(TOPIC))
    assert.deepEqual([state.seq, state.epoch, state.nonce], [deposed.seq, 2, deposed.nonce])
    applyRow(state, rowAfter(state, [{ kind: "topic-deleted", topicId: TOPIC }], { epoch: 2 }))
    assert.isUndefined(state.topicById(TOPIC), "what follows on the void row counts")
  })

  it("stops for an epoch without a start, a skipped epoch, and an epoch that starts in the middle of an entry", () => {
    const inEpoch = (): MutableLogState => {
      const state = stateWithTopic()
      applyRow(state, rowAfter(state, [begun("a")], { epoch: 1 }))
      return state
    }
    const created = { kind: "producer-ids-allocated", first: 0, count: 1 } as const
    for (const [effects, epoch, why] of [
      [[created], 2, /epoch 2, expected 1/],
      [[begun("b")], 3, /epoch 3, expected 2/],
      [[begun("b")], 1, /epoch 1, expected 2/],
      [[created, begun("b")], 1, /middle/]
    ] as const) {
      const state = inEpoch()
      assertStops(state, rowAfter(state, effects, { epoch }), why)
    }
  })

  it("applies nothing of an entry whose last effect does not fit", () => {
    const state = stateWithTopic()
    const effects = [segmentEffect(1, {}), { kind: "topic-deleted", topicId: idOf("topic", 9) }] as const
    assertStops(state, rowAfter(state, effects), /does not exist/)
    assert.equal(state.topicById(TOPIC)!.partitions[0]!.highWatermark, 0)
  })
})

describe("state", () => {
  it("finds the run of every offset, over many chunks", () => {
    const state = stateWithTopic()
    const counts = Array.from({ length: 1_700 }, (_, n) => 1 + (n % 7))
    counts.forEach((offsetCount, n) => settle(state, [commitOf(n, [runOf([batchOf({ offsetCount })])])]))
    const partition = state.topicById(TOPIC)!.partitions[0]!
    assert.equal(partition.runCount, counts.length)
    let offset = 0
    counts.forEach((offsetCount, index) => {
      for (let within = 0; within < offsetCount; within += 1) assert.equal(partition.runIndexOf(offset + within), index)
      const run = partition.run(index)
      assert.deepEqual([run.baseOffset, run.nextOffset], [offset, offset + offsetCount])
      assert.equal(run.segment.segmentId, idOf("segment", index))
      offset += offsetCount
    })
    assert.equal(partition.highWatermark, offset)
    assert.throws(() => partition.runIndexOf(offset), /offset/)
    assert.throws(() => partition.run(counts.length), /run/)
  })

  it("records a run's location, its excluded batches and its largest timestamp", () => {
    const state = stateWithTopic()
    const batches = [
      idempotent(7, 0, 0, 2),
      idempotent(7, 0, 0, 2),
      batchOf({ maxTimestampMs: NOW_MS + 9 }),
      { ...idempotent(7, 0, 5), maxTimestampMs: NOW_MS + 99 }
    ]
    const run = runOf(batches, { byteOffset: 77, byteLength: 4_096, crc: 0xffffffff })
    settle(state, [commitOf(1, [run, runOf([batchOf()], { partition: 1, timestampType: "append" })])])
    const [first, second] = state.topicById(TOPIC)!.partitions
    assert.deepEqual(first!.run(0), {
      segment: {
        segmentId: idOf("segment", 1),
        seq: state.seq,
        createdAtMs: NOW_MS - 100,
        bucketSet: "quorum",
        ackedBuckets: ["east", "west"],
        segmentBytes: 1_100,
        blockOffsets: [0, 1_000],
        appendTimeMs: NOW_MS
      },
      byteOffset: 77,
      byteLength: 4_096,
      crc: 0xffffffff,
      baseOffset: 0,
      nextOffset: 3,
      maxTimestampMs: NOW_MS + 9,
      timestampType: "create",
      excluded: [1, 3]
    })
    assert.equal(second!.run(0).maxTimestampMs, NOW_MS)
    assert.equal(second!.run(0).segment, first!.run(0).segment, "runs share their segment")
  })

  it("lists each partition that an entry appended to once", () => {
    const state = stateWithTopic()
    const commits = [
      commitOf(1, [runOf([batchOf()]), runOf([batchOf()], { partition: 1 })]),
      commitOf(2, [runOf([batchOf()], { partition: 1 }), runOf([batchOf()], { topicId: idOf("topic", 9) })])
    ]
    const applied = applyEffects(state, decide(state, commits, { nowMs: NOW_MS }).effects)
    assert.deepEqual(
      applied.grown.map((partition) => partition.partition),
      [0, 1]
    )
  })

  it("lists live topics in order of their names", () => {
    const state = stateWithTopic()
    settle(state, [createTopicOf("zebra", 2), createTopicOf("aardvark", 3)])
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    assert.deepEqual(
      state.topics().map((topic) => topic.name),
      ["aardvark", "zebra"]
    )
    assert.isUndefined(state.topicById(TOPIC))
  })
})

describe("the producer states", () => {
  const produce = (state: MutableLogState, segment: number, batch: ReturnType<typeof batchOf>, nowMs: number): void => {
    settle(state, [commitOf(segment, [runOf([batch])], { createdAtMs: nowMs })], nowMs)
  }
  /** The sequencer has measured the time since `NOW_MS`. */
  const produceAfter = (state: MutableLogState, segment: number, batch: ReturnType<typeof batchOf>, nowMs: number) => {
    const elapsedMs = nowMs - NOW_MS - state.producerTimeMs
    if (elapsedMs > 0) applyEffects(state, [{ kind: "time-passed", elapsedMs }])
    produce(state, segment, batch, nowMs)
  }
  const producersOf = (state: MutableLogState, partition = 0) =>
    state.topicById(TOPIC)!.partitions[partition]!.producers

  it("forgets producers that were silent for a day, and no others", () => {
    const state = stateWithTopic()
    produce(state, 1, idempotent(1, 0, 0), NOW_MS)
    produce(state, 2, idempotent(2, 0, 0), NOW_MS)
    produceAfter(state, 3, idempotent(1, 0, 1), NOW_MS + 1)
    produceAfter(state, 4, idempotent(3, 0, 0), NOW_MS + configLimits.producerIdExpirationMs)
    assert.equal(producersOf(state)!.size, 3)
    produceAfter(state, 5, idempotent(3, 0, 1), NOW_MS + configLimits.producerIdExpirationMs + 1)
    assert.isUndefined(producersOf(state)!.get(2))
    assert.equal(producersOf(state)!.get(1)?.epoch, 0)
  })

  it("forgets them after producer.id.expiration.ms, once all agents know that config", () => {
    const state = stateWithTopic(1)
    produce(state, 1, idempotent(1, 0, 0), NOW_MS)
    const after = [["producer.id.expiration.ms", "1000"]] as const
    settle(state, [{ kind: "configure", resource: { type: "broker", name: "" }, before: [], after }], NOW_MS)
    produce(state, 2, idempotent(2, 0, 0), NOW_MS + 1_001)
    assert.equal(producersOf(state)!.size, 2, "an agent of format level 1 remembers both")
    applyEffects(state, [{ kind: "format-raised", level: 2 }])
    produce(state, 3, idempotent(2, 0, 1), NOW_MS + 1_001)
    assert.deepEqual(
      [...producersOf(state)!.entries()].map(([producerId]) => producerId),
      [2]
    )
  })

  it("measures their idle time on the sequencers' monotonic clocks from format level 2 on", () => {
    const state = stateWithTopic(1)
    produce(state, 1, idempotent(1, 0, 0), NOW_MS)
    applyEffects(state, [{ kind: "format-raised", level: 2 }])
    const laterMs = NOW_MS + 30 * configLimits.producerIdExpirationMs
    produce(state, 2, idempotent(2, 0, 0), laterMs)
    assert.equal(producersOf(state)!.size, 2)
    applyEffects(state, [{ kind: "time-passed", elapsedMs: configLimits.producerIdExpirationMs }])
    produce(state, 3, idempotent(2, 0, 1), laterMs)
    assert.equal(producersOf(state)!.size, 2)
    applyEffects(state, [{ kind: "time-passed", elapsedMs: 1 }])
    const again = restored(encodeCheckpoint(state))
    for (const each of [state, again]) {
      produce(each, 4, idempotent(2, 0, 2), laterMs)
      assert.deepEqual(
        [...producersOf(each)!.entries()].map(([producerId]) => producerId),
        [2]
      )
    }
    assert.equal(digest(again), digest(state))
  })

  it("counts the sequences that were accepted, from zero in each epoch and after the producer was forgotten", () => {
    const state = stateWithTopic()
    const countOf = (): number | undefined => producersOf(state)!.get(1)?.acceptedCount
    for (let n = 0; n < 7; n += 1) produce(state, n, idempotent(1, 0, n * 3, 3), NOW_MS)
    assert.equal(countOf(), 21)
    produce(state, 10, idempotent(1, 0, 0, 3), NOW_MS)
    produce(state, 11, idempotent(1, 0, 50), NOW_MS)
    assert.equal(countOf(), 21, "refused batches do not count")
    produce(state, 12, idempotent(1, 1, 0, 2), NOW_MS)
    assert.equal(countOf(), 2)
    produceAfter(state, 13, idempotent(1, 1, 2, 2), NOW_MS + 1)
    assert.equal(countOf(), 4)
    const laterMs = NOW_MS + configLimits.producerIdExpirationMs + 2
    produceAfter(state, 14, batchOf(), laterMs)
    assert.isUndefined(producersOf(state))
    produceAfter(state, 15, idempotent(1, 1, 9, 5), laterMs)
    assert.equal(countOf(), 5)
  })

  it("applies an entry that excludes a batch as a duplicate without an offset", () => {
    const state = stateWithTopic()
    const excluded = [{ index: 0, result: "duplicateWithoutOffset", baseOffset: -1, appendTimeMs: -1 }] as const
    applyEffects(state, [segmentEffect(1, { batches: [idempotent(1, 0, 4), batchOf({ offsetCount: 5 })], excluded })])
    const partition = state.topicById(TOPIC)!.partitions[0]!
    assert.deepEqual([partition.highWatermark, partition.run(0).excluded], [5, [0]])
    assert.strictEqual(partition.expectedSequence(1, 0), undefined)
  })

  it("forgets silent producers also of a partition that gets no records any more", () => {
    const state = stateWithTopic()
    settle(state, [commitOf(1, [runOf([idempotent(1, 0, 0)], { partition: 1 })])])
    produceAfter(state, 2, batchOf(), NOW_MS + configLimits.producerIdExpirationMs + 1)
    while (state.seq % 1_024 !== 1_023) applyEffects(state, [])
    assert.equal(producersOf(state, 1)!.size, 1)
    applyEffects(state, [])
    assert.isUndefined(producersOf(state, 1))
  })

  it("limits the producers of a partition by forgetting the least recently active one", () => {
    const state = stateWithTopic()
    const batches = Array.from({ length: logLimits.producersPerPartition }, (_, id) => idempotent(id, 0, 0))
    settle(state, [commitOf(1, [runOf(batches)])])
    produce(state, 2, idempotent(0, 0, 1), NOW_MS)
    produce(state, 3, idempotent(99_999, 0, 0), NOW_MS)
    assert.equal(producersOf(state)!.size, logLimits.producersPerPartition)
    assert.isUndefined(producersOf(state)!.get(1))
    assert.isDefined(producersOf(state)!.get(0))
  })
})

describe("determinism", () => {
  /** A history of rows that uses everything, and its own log state's digest. */
  const historyOf = (seed: number): { readonly rows: ReadonlyArray<LogRow>; readonly expected: string } => {
    const random = randomOf(seed)
    const whole = (max: number): number => Math.floor(random() * max)
    const state = stateWithTopic()
    const rows: Array<LogRow> = []
    const add = (effects: ReadonlyArray<LogEffect>): void => {
      const row = rowAfter(state, effects)
      rows.push(row)
      applyRow(state, row)
    }
    for (let n = 0; n < 400; n += 1) {
      const nowMs = NOW_MS + n * 500_000 + whole(1_000)
      const batches = Array.from({ length: 1 + whole(4) }, () =>
        random() < 0.3 ? batchOf() : idempotent(whole(20), whole(2), whole(4), 1 + whole(2))
      )
      const topicId = idOf("topic", 1 + whole(4))
      const commands = [
        commitOf(random() < 0.1 ? whole(n + 1) : n, [runOf(batches, { topicId, partition: whole(3) })], {
          createdAtMs: nowMs
        }),
        ...(random() < 0.05 ? [createTopicOf(`topic-${whole(5)}`, whole(40))] : []),
        ...(random() < 0.02 ? [{ kind: "delete-topic", topicId, mayBeDone: false } as const] : []),
        ...(random() < 0.02
          ? [{ kind: "create-partitions", topicId, partitions: 1 + whole(4), mayBeDone: false } as const]
          : []),
        ...(random() < 0.05 ? [{ kind: "allocate-producer-ids" } as const] : [])
      ]
      add(decide(state, commands, { nowMs }).effects)
    }
    return { rows, expected: digest(state) }
  }

  const replay = (rows: ReadonlyArray<LogRow>): string => {
    const state = stateWithTopic()
    for (const row of rows) applyRow(state, row)
    return digest(state)
  }

  for (const seed of [1, 2, 3, 4, 5]) {
    it(`gives the same digest however the rows are delivered, seed ${seed}`, () => {
      const { rows, expected } = historyOf(seed)
      assert.equal(replay(rows), expected, "as one")
      const around = rows.map(({ entry, ...row }) => {
        const larger = Buffer.concat([Buffer.alloc(5), entry])
        return { ...row, entry: new Uint8Array(larger.buffer, larger.byteOffset + 5, entry.length) }
      })
      const [first, second] = [stateWithTopic(), stateWithTopic()]
      const random = randomOf(seed + 100)
      // Two agents that read the same log in portions of their own, in turns.
      for (let [a, b] = [0, 0]; a < rows.length || b < rows.length;) {
        for (const end = Math.min(rows.length, a + Math.floor(random() * 9)); a < end; a += 1) applyRow(first, rows[a]!)
        for (const end = Math.min(rows.length, b + Math.floor(random() * 9)); b < end; b += 1)
          applyRow(second, around[b]!)
      }
      assert.deepEqual([digest(first), digest(second)], [expected, expected])
    })
  }

  it("has different digests for different histories", () => {
    const { rows, expected } = historyOf(1)
    assert.notEqual(replay(rows.slice(0, -1)), expected)
    assert.notEqual(digest(createLogState(0)), digest(createLogState(1)))
    const [one, other] = [stateWithTopic(), stateWithTopic()]
    settle(one, [commitOf(1, [runOf([idempotent(1, 0, 0)])])])
    settle(other, [commitOf(1, [runOf([idempotent(1, 0, 1)])])])
    assert.notEqual(digest(one), digest(other))
  })

  it("applies hand-written entries like decided ones", () => {
    const state = stateWithTopic()
    applyRow(state, { ...rowAfter(state, []), entry: encodeEntry([segmentEffect(1, {})]) })
    assert.equal(state.topicById(TOPIC)!.partitions[0]!.highWatermark, 5)
  })
})
