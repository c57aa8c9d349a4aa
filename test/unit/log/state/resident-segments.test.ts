/**
 * Goal: every segment that an in-memory run refers to is listed, and the closed period ends before the oldest of them.
 * Method: a hand-written log state changes between the slices of the scan.
 */
import { assert, describe, it } from "vitest"
import { UnpackedEntries } from "#core/log/features/inline/inline-runs.ts"
import { type LogState, type SegmentRef } from "#core/log/state/log-state.ts"
import { residentSegments } from "#core/log/tail/resident-segments.ts"
import { logLimits } from "#core/log/limits.ts"

const segmentOf = (name: number, createdAtMs: number): SegmentRef => ({
  segmentId: String(name).padStart(32, "0"),
  seq: name,
  createdAtMs,
  bucketSet: "quorum",
  ackedBuckets: ["a", "b"],
  segmentBytes: 100,
  blockOffsets: [8],
  appendTimeMs: createdAtMs
})

const stateOf = (
  partitions: ReadonlyArray<ReadonlyArray<SegmentRef>>,
  forgottenMs: number
): LogState & { readonly segments: { forgottenMs: number } } => {
  const states = partitions.map((runs) => ({
    get runCount() {
      return runs.length
    },
    run: (index: number) => ({ segment: runs[index]! })
  }))
  return {
    seq: 77,
    rewrites: { open: [], unlisted: [] },
    unpacked: new UnpackedEntries(),
    segments: { forgottenMs, has: () => false },
    storedTopics: () => [{ partitions: states }]
  } as unknown as LogState & { readonly segments: { forgottenMs: number } }
}

const all = (state: LogState) => {
  const slices = residentSegments(state)
  for (;;) {
    const slice = slices.next()
    if (slice.done === true) return slice.value
  }
}

describe("segments of runs in memory", () => {
  it("are listed once each, however many partitions they have", () => {
    const shared = segmentOf(1, 5_000)
    const { seq, segments } = all(stateOf([[shared, segmentOf(2, 6_000)], [shared], []], 10_000))
    assert.equal(seq, 77)
    assert.deepEqual([...segments.keys()], [shared.segmentId, segmentOf(2, 0).segmentId])
  })

  it("limit the closed period to the time before the oldest of them, and to the orphan horizon", () => {
    assert.equal(all(stateOf([[segmentOf(1, 5_000)], [segmentOf(2, 4_000)]], 10_000)).closedThroughMs, 3_999)
    assert.equal(all(stateOf([[segmentOf(1, 15_000)]], 10_000)).closedThroughMs, 10_000)
    assert.equal(all(stateOf([], 10_000)).closedThroughMs, 10_000)
  })

  it("use the orphan horizon from the start of the scan, even if it advances during the scan", () => {
    const many = Array.from({ length: logLimits.residentRunsPerSlice }, () => segmentOf(1, 20_000))
    const state = stateOf([many, [segmentOf(2, 30_000)]], 10_000)
    const slices = residentSegments(state)
    assert.isFalse(slices.next().done === true)
    state.segments.forgottenMs = 25_000
    const last = slices.next()
    assert.isTrue(last.done === true)
    assert.equal(last.done === true ? last.value.closedThroughMs : undefined, 10_000)
    assert.equal(last.done === true ? last.value.segments.size : 0, 2)
  })
})
