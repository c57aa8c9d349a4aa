/**
 * Goal: a recovery loses no batch of an idempotent producer by the order in which it commits segments.
 * Method: segments of a few batches with one record each, named by their time of creation.
 */
import { assert, describe, it } from "vitest"
import { limits } from "#core/model/limits.ts"
import { CommitOrder } from "#replication/recovery/commit-order.ts"
import { type CommitSegment } from "#core/log/features/segments/format.ts"

/** A number is a segment with this sequence of producer 1. An object has the sequences of several producers, by their ids. */
type Sequences = number | Readonly<Record<number, number>>

/** `expected`: the next sequence of every producer in the log. */
const orderOf = (segments: ReadonlyArray<Sequences>, expected?: number): CommitOrder => {
  const producers = { get: () => (expected === undefined ? undefined : {}) }
  const partition = { expectedSequence: () => expected, producers }
  const order = new CommitOrder({ topicById: () => ({ partitions: [partition] }) as never })
  for (const [createdAtMs, sequences] of segments.entries()) {
    const batches = Object.entries(typeof sequences === "number" ? { 1: sequences } : sequences).map(
      ([id, baseSequence]) => ({ producerId: Number(id), producerEpoch: 0, baseSequence, offsetCount: 1 })
    )
    order.add({ createdAtMs, runs: [{ topicId: "t", partition: 0, batches }] } as never as CommitSegment)
  }
  return order
}

const taken = (segments: ReadonlyArray<Sequences>, expected?: number) => {
  const order = orderOf(segments, expected)
  return segments.map(() => {
    const next = order.next(Infinity)!
    order.remove(next)
    return next.createdAtMs
  })
}

describe("the order of a recovery's commits", () => {
  it("puts a producer's batches before those that follow them", () => {
    assert.deepEqual(taken([2, 1, 0, 3]), [2, 1, 0, 3])
  })

  it("is that of creation where a batch was sent again, unless the log would accept it early", () => {
    assert.deepEqual(taken([1, 0, 1], 0), [0, 1, 2])
    assert.deepEqual(taken([1, 0, 1]), [1, 0, 2])
  })

  it("is that of creation where the log already has the batches", () => {
    assert.deepEqual(taken([4, 3], 5), [0, 1])
  })

  it("is that of creation where two segments need each other", () => {
    // The lost log refused sequence 1 of producer 1, and acknowledged both batches of producer 2.
    const refused = { 1: 1, 2: 0 }
    const retried = { 1: 0, 2: 1 }
    assert.deepEqual(taken([refused, retried]), [0, 1])
    assert.deepEqual(taken([refused, { 2: 1 }, { 1: 0, 2: 2 }]), [0, 1, 2])
    assert.deepEqual(taken([{ ...refused, 3: 1 }, retried, { 3: 0 }]), [2, 0, 1])
    assert.deepEqual(taken([{ 3: 1 }, refused, { ...retried, 3: 0 }]), [1, 2, 0])
  })

  it("takes the lowest mirrored offsets after a gap first, so that the gap does not cover them", () => {
    const order = orderOf([])
    for (const [createdAtMs, expectedOffset] of [21, 18, 14].entries()) {
      const run = {
        topicId: "t",
        partition: 0,
        copied: { expectedOffset },
        batches: [{ producerId: -1, offsetCount: 2 }]
      }
      order.add({ createdAtMs, author: "mirror", runs: [run] } as never as CommitSegment)
    }
    assert.equal(order.next(Infinity)!.createdAtMs, 2)
  })

  it("waits for the segments that may have been committed earlier", () => {
    const order = orderOf([0])
    assert.isUndefined(order.next(limits.commandResolveMs))
    assert.isDefined(order.next(limits.commandResolveMs + 1))
  })
})
