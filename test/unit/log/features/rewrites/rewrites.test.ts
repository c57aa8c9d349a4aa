// Goal: the log accepts the steps of a rewrite only in a safe order, however late they arrive, and keeps sizes correct.
// Method: commands against a log state of one partition with four runs of 1,000 bytes in index pages.
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { decodeCommand, encodeCommand } from "#core/log/format/command-bytes.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { type RewriteResult, type RewriteStep } from "#core/log/features/rewrites/format.ts"
import { assertStep } from "#core/log/features/rewrites/feature.ts"
import { createLogState, type MutableLogState, type RunRef } from "#core/log/state/log-state.ts"
import { runsOfRewrite, segmentsOfRewrites } from "#core/log/features/rewrites/rewrites.ts"
import { generationAt, pageKeyOf } from "#core/log/state/generations.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { cutAfter } from "#core/log/upkeep/log-recovery.ts"
import { limits } from "#core/model/limits.ts"
import { OutputBuilder } from "#replication/rewrite/output-builder.ts"
import { type RewriteTools } from "#replication/rewrite/rewrite-kind.ts"
import { loadCheckedInputs } from "#replication/rewrite/stored-runs.ts"
import { pagesOfRewrite } from "#replication/rewrite/swap-pages.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { digest } from "../../../../support/log-digest.ts"
import { batchOf, commitOf, idOf, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"

const indexed = (state: MutableLogState) => settle(state, [{ kind: "indexed", throughSeq: state.seq }])

const withRuns = (): MutableLogState => {
  const state = stateWithTopic()
  for (let n = 1; n <= 4; n += 1) settle(state, [commitOf(n, [runOf([batchOf()])])])
  indexed(state)
  return state
}

const planIdOf = (plan: number): string => idOf("nonce", plan)

const planned = (plan: number, [baseOffset, nextOffset]: readonly [number, number], generation = 1): RewriteStep => {
  const sizes = { inputBytes: 1_000 * (nextOffset - baseOffset), position: 1_000 * nextOffset }
  const pieces = [{ topicId: TOPIC, partition: 0, generation, baseOffset, nextOffset, ...sizes }]
  const outputs = [{ segmentId: idOf("segment", 100 + plan), pieces }]
  return {
    name: "planned",
    planId: planIdOf(plan),
    plan: { kind: "merge", createdAtMs: NOW_MS, bucketSet: "quorum", parameters: [-1], outputs }
  }
}

const written = (plan: number, { bucket = "east", byteLength = 2_000, crc = 7 } = {}): RewriteStep => {
  const runs = [{ byteLength, crc, maxTimestampMs: -1 }]
  const output = { segmentBytes: byteLength + 136, appendTimeMs: NOW_MS, blockOffsets: [8, 8 + byteLength], runs }
  return { name: "written", planId: planIdOf(plan), bucket, outputs: [output] }
}

const step = (name: "sealed" | "swapped" | "ended" | "dropped", plan: number): RewriteStep => ({
  name,
  planId: planIdOf(plan)
})

const inOneEntry = (state: MutableLogState, steps: ReadonlyArray<RewriteStep>): string =>
  settle(
    state,
    steps.map((each) => decodeCommand(encodeCommand({ kind: "rewrite", step: each })))
  )
    .map((answer) => (answer as RewriteResult).result)
    .join(" ")

const take = (state: MutableLogState, ...steps: ReadonlyArray<RewriteStep>): string =>
  steps.map((each) => inOneEntry(state, [each])).join(" ")

const finish = (state: MutableLogState, plan: number, byteLength = 2_000): void =>
  assert.strictEqual(
    take(state, written(plan, { byteLength }), step("sealed", plan), step("swapped", plan)),
    "done done done"
  )

const partitionOf = (state: MutableLogState) => state.topicById(TOPIC)!.partitions[0]!

describe("a join", () => {
  const merged = () => {
    const state = withRuns()
    const runs = [1, 2].flatMap((plan) => {
      take(state, planned(plan, [2 * plan - 2, 2 * plan]), written(plan), step("sealed", plan))
      const made = [...runsOfRewrite(state.rewrites.open[0]!).values()].flat()
      take(state, step("swapped", plan), step("ended", plan))
      return made
    })
    return { state, runs }
  }
  const join = (runs: ReadonlyArray<RunRef>, inputBytes = 4_000): RewriteStep => {
    const piece = { topicId: TOPIC, partition: 0, generation: 2, baseOffset: 0, nextOffset: 4, position: 4_000 }
    const plan = { kind: "merge", createdAtMs: NOW_MS, bucketSet: "quorum", parameters: [], outputs: [] } as const
    return { name: "planned", planId: planIdOf(3), plan: { ...plan, joined: [{ ...piece, inputBytes, runs }] } }
  }

  it("needs no bucket, has the same page after a checkpoint, and changes no size", () => {
    const { state, runs } = merged()
    assert.strictEqual(take(state, join(runs), step("swapped", 3), step("sealed", 3)), "done refused done")
    const restored = createLogState(0)
    restoreLogState(restored, encodeCheckpoint(state))
    const pages = pagesOfRewrite(state, state.rewrites.open[0]!)
    assert.deepStrictEqual(pagesOfRewrite(restored, restored.rewrites.open[0]!), pages)
    const page = decodeIndexPage(pages[0]!)
    assert.deepStrictEqual([pages.length, page.runs.run(0), page.runs.run(1)], [1, ...runs])
    assert.strictEqual(take(state, step("swapped", 3)), "done")
    const span = generationAt(partitionOf(state), 3)
    assert.deepStrictEqual([span.generation, span.positionShift, partitionOf(state).sizeBytes], [2, 0, 4_000])
    assert.deepStrictEqual(state.rewrites.swapped[0]!.hidden[0]!.generations, [1, 0])
  })

  it("is refused if its runs do not cover its piece", () => {
    const { runs } = merged()
    assert.throws(() => assertStep(join(runs.slice(0, 1), 2_000)), /cover their piece/)
    assert.throws(() => assertStep(join(runs.toReversed())), /cover their piece/)
    assert.throws(() => assertStep(join(runs, 4_001)), /size of their piece/)
  })

  it("is not sealed if a swap has moved its byte position since it was planned", () => {
    const { state, runs } = merged()
    const { joined } = (join(runs) as Extract<RewriteStep, { name: "planned" }>).plan
    const isCurrentAt = (position: number): boolean => {
      const tools = {
        state,
        loadStoredRuns: () => Effect.succeed([runs.map((run) => ({ run, endPosition: position }))])
      }
      return Effect.runSync(Effect.isSuccess(loadCheckedInputs(tools as unknown as RewriteTools, joined!)))
    }
    assert.deepStrictEqual([isCurrentAt(4_000), isCurrentAt(4_100)], [true, false])
  })
})

describe("steps of several plans in one entry", () => {
  const ofPartition = (partition: number, plan: number): RewriteStep => {
    const first = planned(plan, [0, 2]) as Extract<RewriteStep, { name: "planned" }>
    const outputs = first.plan.outputs.map((output) => ({ ...output, pieces: [{ ...output.pieces[0]!, partition }] }))
    return { ...first, plan: { ...first.plan, outputs } }
  }
  const withSealed = (): MutableLogState => {
    const state = withRuns()
    for (let n = 5; n <= 6; n += 1) settle(state, [commitOf(n, [runOf([batchOf()], { partition: 1 })])])
    indexed(state)
    for (const plan of [1, 2]) take(state, ofPartition(plan - 1, plan), written(plan), step("sealed", plan))
    return state
  }

  it("may follow a swap", () => {
    assert.strictEqual(inOneEntry(withSealed(), [step("swapped", 1), step("swapped", 2)]), "done done")
  })

  it("wait for the next entry if they depend on the swap", () => {
    const state = withSealed()
    take(state, planned(3, [2, 4]), written(3))
    const steps = [step("swapped", 1), step("swapped", 1), step("sealed", 3), planned(4, [0, 2])]
    assert.strictEqual(inOneEntry(state, steps), "done later later later")
    assert.strictEqual(inOneEntry(state, steps), "done done done refused")
  })
})

describe("a plan", () => {
  it("is refused if it leaves a gap, overlaps a plan, includes runs in memory, or has another generation than an open plan", () => {
    const state = withRuns()
    settle(state, [commitOf(5, [runOf([batchOf()])])])
    assert.strictEqual(take(state, planned(1, [1, 2]), planned(1, [0, 5]), planned(1, [0, 2])), "refused refused done")
    assert.strictEqual(
      take(state, planned(2, [1, 3]), planned(2, [0, 2], 3), planned(2, [2, 4], 3)),
      "refused refused refused"
    )
    finish(state, 1)
    assert.strictEqual(take(state, step("ended", 1), planned(1, [0, 2]), planned(2, [2, 4])), "done refused done")
  })

  it("is sealed only after its predecessor, and never if that was dropped", () => {
    const state = withRuns()
    assert.strictEqual(
      take(state, planned(1, [0, 2]), planned(2, [2, 4]), written(2), step("sealed", 2)),
      "done done done later"
    )
    assert.strictEqual(take(state, step("dropped", 1), step("sealed", 2)), "done refused")
  })

  it("is not sealed once its outputs may have been deleted as orphans", () => {
    const state = withRuns()
    take(state, planned(1, [0, 2]), written(1))
    const laterMs = NOW_MS + limits.orphanHorizonMs + 2_000
    settle(state, [commitOf(5, [runOf([batchOf()])], { createdAtMs: laterMs })], laterMs)
    assert.strictEqual(take(state, step("sealed", 1)), "refused")
  })

  it("is dropped if two buckets have different bytes", () => {
    const state = withRuns()
    assert.strictEqual(
      take(state, planned(1, [0, 2]), written(1), written(1, { bucket: "west", crc: 8 })),
      "done done differs"
    )
    assert.isEmpty(state.rewrites.open)
  })

  it("that is sealed can only be swapped, once", () => {
    const state = withRuns()
    assert.strictEqual(
      take(state, planned(1, [0, 2]), step("sealed", 1), written(1), step("swapped", 1)),
      "done later done refused"
    )
    assert.strictEqual(take(state, step("sealed", 1), step("dropped", 1), step("ended", 1)), "done refused refused")
    assert.strictEqual(inOneEntry(state, [step("swapped", 1), planned(2, [0, 2], 3)]), "done later")
    assert.strictEqual(take(state, step("swapped", 1), step("dropped", 1)), "done refused")
    assert.strictEqual(partitionOf(state).rewrittenRanges[0]!.bytes, 2_000)
  })

  it("keeps its outputs in memory until they are both listed and swapped", () => {
    const state = withRuns()
    take(state, planned(1, [0, 2]), written(1), step("sealed", 1))
    indexed(state)
    assert.lengthOf(segmentsOfRewrites(state.rewrites), 1)
    take(state, step("swapped", 1))
    assert.isEmpty(segmentsOfRewrites(state.rewrites))
  })
})

describe("a swap", () => {
  it("hides the lower generations up to its end, and reduces the partition's size by the saved bytes", () => {
    const state = withRuns()
    take(state, planned(1, [0, 2], 3))
    finish(state, 1, 500)
    take(state, planned(2, [2, 3]))
    finish(state, 2, 900)
    const partition = partitionOf(state)
    assert.strictEqual(partition.sizeBytes, 500 + 900 + 1_000)
    // The first page of each generation has position 0.
    const seen = [0, 2, 3]
      .map((offset) => generationAt(partition, offset))
      .map((span) => [span.generation, span.positionShift])
    assert.deepStrictEqual(seen, [
      [3, 1_600],
      [1, 2_100],
      [0, 0]
    ])
    const restored = createLogState(0)
    restoreLogState(restored, encodeCheckpoint(state))
    assert.strictEqual(digest(restored), digest(state))
  })

  it("counts the whole run in which the log starts", () => {
    const state = withRuns()
    take(state, planned(1, [0, 2]))
    settle(state, [{ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset: 1, position: 1_000 }] }])
    finish(state, 1)
    assert.strictEqual(partitionOf(state).sizeBytes, 4_000)
  })
})

describe("an output", () => {
  it("clamps a timestamp that is too large for an entry", () => {
    const { plan } = planned(1, [0, 1]) as Extract<RewriteStep, { name: "planned" }>
    const builder = new OutputBuilder(plan, plan.outputs[0]!)
    builder.add(buildBatch({ records: [{ key: null, value: null }], timestampMs: 2 ** 52 }))
    builder.endPiece()
    assert.strictEqual(builder.seal(NOW_MS).written.runs[0]!.maxTimestampMs, limits.timestampMsMax)
  })
})

describe("a recovery of the log", () => {
  it.effect("deletes the pages of plans that it does not know, and keeps those that were swapped", () =>
    Effect.gen(function* () {
      const state = withRuns()
      take(state, planned(1, [0, 2]))
      finish(state, 1)
      const store = yield* makeMemoryMetadata
      const pages = [
        [1, 0],
        [1, 2],
        [3, 0]
      ].map(([generation, baseOffset]) => ({
        ...pageKeyOf(TOPIC, 0, generation!),
        baseOffset: baseOffset!,
        nextOffset: baseOffset! + 2,
        maxTimestampMs: 0,
        page: Buffer.of(1)
      }))
      yield* store.writeIndexPages(pages)
      yield* cutAfter(store, { state } as LogTail)
      const found = yield* Effect.forEach(pages, ({ topicId, partition, baseOffset }) =>
        store.findIndexPage({ topicId, partition, query: { kind: "since", timestampMs: 0, fromOffset: baseOffset } })
      )
      assert.deepStrictEqual(
        found.map((page) => page !== undefined),
        [true, false, false]
      )
    })
  )
})

describe("the stored form of rewrites", () => {
  it("has different page keys for all generations", () => {
    const keys = [0, 1, 2 ** 17 - 1, 2 ** 17].map((generation) => pageKeyOf(TOPIC, 9_999, generation))
    assert.deepStrictEqual(
      keys.map(({ partition }) => partition),
      [9_999, 26_383, 2_147_477_263, 9_999]
    )
    assert.deepStrictEqual(
      keys.map(({ topicId }) => topicId === TOPIC),
      [true, true, true, false]
    )
  })

  it("has the bytes of format level 4 for each step", () => {
    const steps = [
      planned(1, [0, 2]),
      written(1),
      ...(["sealed", "swapped", "ended", "dropped"] as const).map((name) => step(name, 1))
    ]
    const entry = encodeEntry(steps.map((each) => ({ kind: "rewrite-stepped", step: each })))
    assert.strictEqual(entry.readUInt32BE(entry.length - 4), 4_152_437_988)
  })
})
