/**
 * Goal: while index pages cannot be written, every agent's memory stays bounded and all results stay correct. Commits
 * resume as soon as pages can be written again.
 * Method: agents with a small run limit share a memory store that temporarily rejects pages, in virtual time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { CommandQueue, SegmentBackPressure, Submission } from "#core/log/sequencer/command-queue.ts"
import { withLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { logLimits } from "#core/log/limits.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { addMarkers, inlineCommitOf, nextPack, stateWithProducer } from "../features/inline/inline-builders.ts"
import { batchOf, commitOf, createTopicOf, stateWithTopic, idOf, runOf, settle } from "../log-builders.ts"
import { agentOf, inTime, type LogAgent, makeWorld, nowMs, setClock, type Store } from "../log-harness.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"

const BOUND = 20
const OPTIONS = {
  indexFlusher: { keepEntries: 5, keepMs: 0, residentRunsMax: BOUND / 2, intervalMs: 100 }
}

const commit = Effect.fnUntraced(function* ({ log }: LogAgent, n: number) {
  const createdAtMs = yield* nowMs
  const answer: CommitSegmentResult = yield* log.submit(commitOf(n, [runOf([batchOf()])], { createdAtMs }))
  return answer.runs[0]![0]!.baseOffset
})

/** Starts two agents on a store that rejects index pages while `isClosed` is set. */
const withoutPages = Effect.gen(function* () {
  yield* setClock
  const world = yield* makeWorld
  const state = { isClosed: true }
  const away = new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "x", cause: "no room" })
  const store: Store = {
    ...world.store,
    writeIndexPages: (pages) =>
      Effect.suspend(() => (state.isClosed ? Effect.fail(away) : world.store.writeIndexPages(pages)))
  }
  const first = yield* agentOf(world, { ...OPTIONS, store })
  yield* inTime(first.log.submit(createTopicOf("orders")))
  const second = yield* agentOf(world, { ...OPTIONS, store })
  yield* inTime(Effect.sleep(500))
  assert.isTrue(first.view.isActing())
  return { world, state, first, second }
})

/** Returns the logged events that report the start and the end of back-pressure, in order. */
const segmentEvents = ({ entries }: LogCollector): Array<string> =>
  entries.filter(({ event }) => /^produce\.(un)?blocked$/.test(event)).map(({ level, event }) => `${level}: ${event}`)

const residentRuns = ({ log }: LogAgent): number => (log.state as MutableLogState).residentRuns

describe("segment commits", () => {
  it.effect("from all agents wait while memory is full of runs, and are then committed in order", () =>
    Effect.gen(function* () {
      const { state, first, second } = yield* withoutPages
      const results: Array<string> = []
      const produce = (agent: LogAgent, from: number, count: number) =>
        Effect.forEach(
          Array.from({ length: count }, (_, index) => from + index),
          (n) => Effect.map(commit(agent, n), (offset) => results.push(`${n}@${offset}`)),
          { discard: true, concurrency: "unbounded" }
        )
      for (let n = 1; n <= BOUND; n += 1) yield* inTime(commit(n % 2 === 0 ? first : second, n))
      const producing = yield* Effect.forkChild(
        Effect.all([produce(first, 1_000, 60), produce(second, 2_000, 60)], {
          concurrency: "unbounded",
          discard: true
        })
      )
      let most = 0
      const watched = Effect.gen(function* () {
        for (let tick = 0; tick < 100; tick += 1) {
          yield* Effect.sleep(100)
          most = Math.max(most, residentRuns(first), residentRuns(second))
        }
      })
      yield* inTime(watched)
      assert.isAbove(most, BOUND)
      assert.isAtMost(most, BOUND + 120, "one entry more at most")
      const { seq } = first.log.state as MutableLogState
      yield* inTime(Effect.sleep(5_000))
      assert.equal((first.log.state as MutableLogState).seq, seq, "nothing is appended")
      // Other commands do not wait, even if segments were submitted before them.
      const beforeMs = yield* nowMs
      yield* inTime(first.log.submit(createTopicOf("others", 7)))
      yield* inTime(second.log.submit(createTopicOf("more", 8)))
      assert.isBelow((yield* nowMs) - beforeMs, 500)
      assert.isAtLeast(first.view.waiting(), 110)
      state.isClosed = false
      yield* inTime(Fiber.join(producing))
      assert.equal(new Set(results.map((line) => line.split("@")[1])).size, 120, "each once")
      for (const agent of [1, 2]) {
        const offsets = results
          .filter((line) => line.startsWith(String(agent)))
          .map((line) => Number(line.split("@")[1]))
        assert.deepEqual(
          offsets,
          [...offsets].sort((left, right) => left - right),
          "in the order in which they were asked"
        )
      }
      yield* inTime(Effect.sleep(3_000))
      assert.isAtMost(residentRuns(first), BOUND)
      assert.equal(digest(first.log.state as MutableLogState), digest(second.log.state as MutableLogState))
    })
  )

  it.effect("that overflow the queue do not block the index flush that makes room for them", () =>
    Effect.gen(function* () {
      yield* withLimits({ commandsQueued: 3 })
      const { state, first, second } = yield* withoutPages
      for (let n = 1; n <= BOUND + 1; n += 1) yield* inTime(commit(n % 2 === 0 ? first : second, n))
      const numbers = Array.from({ length: 10 }, (_, index) => index)
      const producing = yield* Effect.forkChild(
        Effect.forEach(
          numbers,
          (n) => Effect.all([commit(first, 1_000 + n), commit(second, 2_000 + n)], { concurrency: 2 }),
          {
            concurrency: "unbounded"
          }
        )
      )
      yield* inTime(Effect.sleep(5_000))
      assert.equal(residentRuns(first), BOUND + 1)
      state.isClosed = false
      const openedMs = yield* nowMs
      const offsets = (yield* inTime(Fiber.join(producing))).flat()
      assert.equal(new Set(offsets).size, 20)
      assert.isBelow((yield* nowMs) - openedMs, 8_000)
    })
  )

  it.effect("fail with a retriable error if they wait too long, and the problem is logged once", () =>
    Effect.gen(function* () {
      const logs = new LogCollector()
      yield* Effect.gen(function* () {
        const { state, first } = yield* withoutPages
        for (let n = 1; n <= BOUND + 1; n += 1) yield* inTime(commit(first, n))
        assert.equal(residentRuns(first), BOUND + 1)
        const error = yield* inTime(Effect.flip(commit(first, 500)))
        assert.isTrue(error.isRetryable)
        assert.equal(residentRuns(first), BOUND + 1)
        assert.equal(yield* inTime(commit(first, 3)), 2, "one that is committed gets its first answer")
        assert.deepEqual(segmentEvents(logs), ["Warn: produce.blocked"])
        state.isClosed = false
        assert.equal(yield* inTime(commit(first, 501)), BOUND + 1)
        yield* inTime(Effect.sleep(1_000))
        assert.equal(segmentEvents(logs)[1], "Info: produce.unblocked")
      }).pipe(Effect.provide(logs.layer))
    })
  )
})

describe("the queue under back-pressure", () => {
  const closed = () => {
    const logState = stateWithTopic()
    settle(logState, [commitOf(1, [runOf([batchOf()]), runOf([batchOf()], { partition: 1, byteOffset: 1_000 })])])
    const backPressure = new SegmentBackPressure(logState, () => 1)
    assert.isTrue(backPressure.isClosed)
    const queue = new CommandQueue(backPressure)
    const outcomes: Array<string> = []
    const offer = (name: string, command: Submission["command"]): Submission | undefined => {
      const submission = new Submission(command, (outcome) => void outcomes.push(`${name} ${outcome.kind}`))
      return queue.offer(submission) ? submission : undefined
    }
    const open = () => settle(logState, [{ kind: "indexed", throughSeq: logState.seq }])
    return { queue, outcomes, offer, open }
  }
  const segment = (n: number) => commitOf(n, [runOf([batchOf()])])
  const takenFrom = (queue: CommandQueue) =>
    queue.take().map(({ command }) => (command.kind === "commit-segment" ? command.segmentId : command.kind))

  it("holds new segments in order, but passes other commands and retries of committed segments", () => {
    const { queue, outcomes, offer, open } = closed()
    offer("a", segment(2))
    offer("topic", createTopicOf("t", 9))
    offer("committed", segment(1))
    const withdrawn = offer("b", segment(3))!
    offer("c", segment(4))
    offer("indexed", { kind: "indexed", throughSeq: 2 })
    assert.deepEqual(takenFrom(queue), ["create-topic", idOf("segment", 1), "indexed"])
    assert.deepEqual(takenFrom(queue), [])
    assert.equal(queue.size, 3)
    withdrawn.withdraw()
    takenFrom(queue)
    assert.equal(queue.size, 2, "who gave up does not wait")
    open()
    offer("d", segment(5))
    assert.deepEqual(
      takenFrom(queue),
      [2, 4, 5].map((n) => idOf("segment", n)),
      "there is room again"
    )
    assert.deepEqual(outcomes, [])
  })

  it("keeps segments that were queued before the back-pressure ahead of later ones", () => {
    const logState = stateWithTopic()
    const queue = new CommandQueue(new SegmentBackPressure(logState, () => 0))
    for (const n of [2, 3]) queue.offer(new Submission(segment(n), () => {}))
    settle(logState, [segment(1)])
    queue.offer(new Submission(segment(4), () => {}))
    assert.deepEqual(takenFrom(queue), [])
    settle(logState, [{ kind: "indexed", throughSeq: logState.seq }])
    assert.deepEqual(
      takenFrom(queue),
      [2, 3, 4].map((n) => idOf("segment", n))
    )
  })

  it("does not postpone a pack, because the index flush that releases the segments may need it", () => {
    const { queue, offer, open } = closed()
    offer("inline", inlineCommitOf(1, [{ value: "v" }]))
    assert.equal(queue.postponeMs(0), 0)
    assert.deepEqual(takenFrom(queue), ["commit-inline"])
    const withMarkers = stateWithProducer()
    addMarkers(withMarkers)
    offer("pack", { kind: "pack-runs", pack: nextPack(withMarkers).pack })
    assert.equal(queue.postponeMs(1), 0)
    open()
    assert.isAbove(queue.postponeMs(2), 0)
  })

  it("refuses only segments when it is full, and fails all waiting commands when it ends", () => {
    const { queue, outcomes, offer } = closed()
    for (let n = 0; n < logLimits.commandsQueued; n += 1) offer(`${n}`, segment(2 + n))
    assert.isUndefined(offer("more", segment(99_999)))
    assert.isDefined(offer("indexed", { kind: "indexed", throughSeq: 2 }))
    assert.deepEqual(takenFrom(queue), ["indexed"])
    queue.endAll({ kind: "refused", why: "not-sequencer" })
    assert.equal(outcomes.length, logLimits.commandsQueued)
    assert.equal(queue.size, 0)
  })
})
