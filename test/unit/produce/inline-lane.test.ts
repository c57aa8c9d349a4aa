/**
 * Goal: the batches of an inline topic are committed at once and without a PUT, and keep their order when they move to
 * segments and back.
 * Method: a segment buffer runs on the test clock, with a store and a log whose responses the test gives.
 */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import { TestClock } from "effect/testing"
import { unavailable } from "#core/log/commit-log.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { InlineBudget } from "#core/produce/inline-lane.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { withLimits } from "../../support/limits.ts"
import { BATCH, pending, type SetUp, setUp, TOPIC } from "./buffer-world.ts"

const started = Effect.fnUntraced(function* (options: SetUp = {}) {
  const world = yield* setUp(options)
  world.makeInline(TOPIC)
  /** Appends each batch in its own turn, so that each gets its own command. */
  const send = (...batches) => Effect.forEach(batches, (batch) => world.send(batch))
  const kinds = () => world.commits.map(({ command }) => command.kind)
  return { ...world, send, kinds }
})

const sequenced = (sequence: number) => pending(0, "create", 7, sequence)
const resultOf = ({ value }) => value?.[0].result ?? value?.[0].outcome

describe("the inline lane", () => {
  it.effect("commits at once while a segment of another topic waits for its PUT, and chains its commands", () =>
    Effect.gen(function* () {
      const { send, commit, commits, writes, kinds } = yield* started()
      const [bulk, first, second] = yield* send({ ...pending(0), topicId: "b".repeat(32) }, pending(0), pending(0))
      assert.deepEqual([kinds(), writes.length], [["commit-inline", "commit-inline"], 1])
      const [one, two] = commits.map(({ command }) => command)
      assert.deepEqual([one.previousId, two.previousId], [undefined, one.segmentId])
      assert.isAbove(two.createdAtMs, one.createdAtMs)
      yield* Effect.all([commit(0), commit(1)])
      assert.deepEqual([bulk, first, second].map(resultOf), [undefined, "accepted", "accepted"])
    })
  )

  it.effect(
    "moves declined and queued batches to a segment in order, without an error, and releases their buffers",
    () =>
      Effect.gen(function* () {
        yield* withLimits({ inlineCommitsInFlight: 2 })
        const { send, commit, commits, write, kinds } = yield* started({
          results: ["declined", "declined"]
        })
        const allocatedBytes = bufferPool.counters.allocatedBytes
        const pooled = { ...sequenced(0), batch: bufferPool.allocate(32_768).fill(1) }
        const outcomes = yield* send(pooled, sequenced(1), sequenced(2))
        bufferPool.release(pooled.batch)
        yield* commit(1)
        yield* commit(0)
        yield* write(0)
        assert.deepEqual(kinds(), ["commit-inline", "commit-inline", "commit-segment"])
        const [run] = commits[2].command.runs
        assert.deepEqual(
          run.batches.map(({ baseSequence }) => baseSequence),
          [0, 1, 2]
        )
        assert.equal(run.crc, crc32c(Buffer.concat([Buffer.alloc(32_768, 1), BATCH, BATCH])))
        yield* commit(2)
        assert.deepEqual(outcomes.map(resultOf), ["accepted", "accepted", "accepted"])
        assert.equal(bufferPool.counters.allocatedBytes, allocatedBytes)
      })
  )

  it.effect("holds a batch above the budget until the inline batches before it are resolved, and returns later", () =>
    Effect.gen(function* () {
      const { send, commit, writes, write, kinds } = yield* started({ inlineBatchesPerSecond: 1 })
      yield* send(pending(0), pending(0))
      assert.isEmpty(writes)
      yield* commit(0)
      yield* TestClock.adjust(5_000)
      yield* send(pending(0))
      assert.deepEqual(kinds(), ["commit-inline"])
      yield* write(0)
      yield* commit(1)
      assert.deepEqual(kinds(), ["commit-inline", "commit-segment", "commit-inline"])
    })
  )

  it.effect("refuses the batches that follow a lost batch until its producer retries it", () =>
    Effect.gen(function* () {
      const { send, commit, commits, settleNow } = yield* started()
      const [lost] = yield* send(sequenced(0))
      yield* Effect.andThen(Deferred.fail(commits[0].done, unavailable("indefinite", "no response")), settleNow)
      const [follower, retry] = yield* send(sequenced(1), sequenced(0))
      yield* commit(1)
      assert.deepEqual([lost, follower, retry].map(resultOf), ["indefinite", "definite", "accepted"])
    })
  )

  it.effect("splits what does not fit into one command", () =>
    Effect.gen(function* () {
      yield* withLimits({ inlineCommitBytesMax: 2 * BATCH.length })
      const { append, commits, settleNow } = yield* started()
      append(pending(0), pending(1), pending(2), pending(2, "append"))
      yield* settleNow
      assert.deepEqual(
        commits.map(({ command }) => command.runs.length),
        [2, 1, 1]
      )
    })
  )

  it.effect.each([{ checkInline: () => "there is no standby" }, { inlineBytesPerSecond: 0 }])(
    "is not used with %o",
    (options) =>
      Effect.gen(function* () {
        const { send, writes, commits } = yield* started(options)
        yield* send(pending(0))
        assert.deepEqual([writes.length, commits.length], [1, 0])
      })
  )
})

describe("the inline budget", () => {
  /** Offers a steady load from one second to another, and returns the seconds in which the budget changed its mode. */
  const makeLoad = () => {
    const changes: Array<string> = []
    let nowMs = 0
    const rates = { inlineBytesPerSecond: 100 * BATCH.length, inlineBatchesPerSecond: 1_000 }
    const budget = new InlineBudget(rates, (reason) =>
      changes.push(`${Math.floor(nowMs / 1_000)} ${reason ?? "resumed"}`)
    )
    const offer = (perSecond: number, untilSecond: number) => {
      for (; nowMs < untilSecond * 1_000; nowMs += 1_000 / perSecond) budget.admit(pending(0), nowMs)
    }
    return { budget, changes, offer }
  }

  it("pauses above the budget, and resumes only below half of it", () => {
    const { changes, offer } = makeLoad()
    offer(100, 10)
    offer(250, 20)
    offer(80, 60)
    assert.deepEqual(changes, ["10 budget"])
    offer(40, 80)
    assert.deepEqual(changes, ["10 budget", "65 resumed"])
  })

  it("pauses for longer each time that the sequencer declines soon after a pause", () => {
    const { budget, changes, offer } = makeLoad()
    for (const second of [0, 6, 17, 100]) {
      offer(1, second)
      budget.noteDeclined(second * 1_000)
    }
    offer(1, 110)
    assert.deepEqual(changes.filter((text) => text.endsWith("resumed")).map(Number.parseFloat), [5, 16, 37, 105])
  })

  it("keeps only the partition of a large batch in segments, for five seconds", () => {
    const { budget } = makeLoad()
    assert.isFalse(budget.admit({ ...pending(0), batch: Buffer.alloc(65_537) }, 0))
    const admitted = [budget.admit(pending(1), 1), budget.admit(pending(0), 4_999), budget.admit(pending(0), 5_000)]
    assert.deepEqual(admitted, [true, false, true])
  })
})
