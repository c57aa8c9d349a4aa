/** Goal: `settledSeq` never passes the end of a transaction that is not archived. Method: entries in scripted order. */
import { Clock, Effect } from "effect"
import { assert, describe, it } from "vitest"
import { ArchiveProgress } from "#replication/archive/progress.ts"

/** The agent starts at entry 10. */
const setUp = () => {
  const state = { seq: 10, archive: { timeline: 1, key: Buffer.alloc(32) } }
  const progress = new ArchiveProgress({ state, clock: Effect.runSync(Clock.clockWith(Effect.succeed)) })
  const apply = (kind: string, isFromCheckpoint = false): number => {
    progress.noteApplied({ seq: ++state.seq, effects: [{ kind }], isFromCheckpoint })
    return progress.settledSeq
  }
  const archive = (seq: number): number => {
    progress.noteArchived(1, seq)
    return progress.settledSeq
  }
  return { apply, archive }
}

describe("the settled seq", () => {
  it("waits for the archive only after the end of a transaction", () => {
    const { apply, archive } = setUp()
    archive(10)
    const kinds = [
      "segment-committed",
      "transaction-ended",
      "segment-committed",
      "transaction-ended",
      "segment-committed"
    ]
    assert.deepEqual(
      kinds.map((kind) => apply(kind)),
      [11, 11, 11, 11, 11]
    )
    assert.deepEqual([archive(13), archive(14)], [13, 15])
  })

  it("assumes that the entries before the agent's start and in a checkpoint have ended transactions", () => {
    const { apply, archive } = setUp()
    assert.deepEqual([archive(9), archive(10), apply("segment-committed", true), archive(11)], [9, 10, 10, 11])
  })
})
