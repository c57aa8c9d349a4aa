/** Checks that the checker of a migration lets the mirror omit a stale write, and nothing else. */
import { assert, describe, it } from "vitest"
import { buildBatch, buildEmptyBatch } from "#core/records/build-batch.ts"
import { SourceLog } from "../outside/source/source-log.ts"
import { encodePayload } from "../workload/payload.ts"
import { PartitionPair } from "./partition-pair.ts"

const PROMOTED_AT_MS = 100
const EMPTY = buildEmptyBatch({ baseOffset: 1 })

/** The source has the same forwarded record twice, and the mirror has copied the first one. */
const withDuplicate = (timestampMs: number) => {
  const log = new SourceLog({ topic: "orders", partition: 0 }, 0)
  const topic = { owner: "source", promotedAtMs: PROMOTED_AT_MS, count: () => {}, sourceLogOf: () => log } as const
  const pair = new PartitionPair(topic, "orders", 0)
  const records = [{ key: null, value: encodePayload({ producer: 1, number: 0, attempt: 0 }, 16) }]
  const [first, second] = [1, 2].map((producerId) =>
    log.accept(buildBatch({ records, timestampMs, producerId, producerEpoch: 0, baseSequence: 0 }), "old-forward")
  )
  log.replicate(log.nextOffset)
  pair.readSource()
  pair.addCopy(first.bytes)
  return { pair, duplicate: second.bytes }
}

describe("a forwarded write from before the promotion", () => {
  it("may be omitted, but not copied a second time", () => {
    const { pair } = withDuplicate(PROMOTED_AT_MS - 1)
    pair.addCopy(EMPTY)
    assert.deepEqual([pair.missing(), pair.meridian.endOffset, pair.meridian.visible().length], [[], 2, 1])
    const other = withDuplicate(PROMOTED_AT_MS - 1)
    assert.throws(() => other.pair.addCopy(other.duplicate), /in Meridian twice/)
  })

  it("may not be omitted if it was acknowledged, and neither may a later write", () => {
    const { pair } = withDuplicate(PROMOTED_AT_MS - 1)
    pair.checkOffset(pair.source.entries[1].name, 1)
    assert.throws(() => pair.addCopy(EMPTY), /not a stale write/)
    assert.throws(() => withDuplicate(PROMOTED_AT_MS).pair.addCopy(EMPTY), /not a stale write/)
  })
})
