/** Goal: an agent in trouble learns at once that another can work, whatever the others do. Method: links whose answers are the test's. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { type CommitLog } from "#core/log/commit-log.ts"
import { peerLimits } from "#core/peer/limits.ts"
import { type PeerLinks } from "#core/peer/peer-links.ts"
import { canAnyWork, findWorkingAgents, makeWorkCheckHandler } from "#core/peer/peer-work-check.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type WriteCheck } from "#core/ports/write-check.ts"

const ANSWERS = {
  works: Effect.succeed({ isWriting: true }),
  fails: Effect.succeed({ isWriting: false }),
  malformed: Effect.fail({ reason: "Malformed" }),
  hangs: Effect.delay(Effect.fail({ reason: "TimedOut" }), peerLimits.writeCheckTimeoutMs)
} as const

const links = {
  link: ({ name }: AgentRecord) => ({ request: () => ANSWERS[name as keyof typeof ANSWERS] })
} as unknown as PeerLinks["Service"]

const ask = (...names: ReadonlyArray<keyof typeof ANSWERS>) =>
  Effect.forkChild(
    canAnyWork(
      links,
      names.map((name) => ({ name }) as AgentRecord),
      1
    )
  )

describe("who asks whether another agent can work", () => {
  it.effect("does not wait for one that hangs where another can", () =>
    Effect.gen(function* () {
      const asked = yield* ask("hangs", "fails", "works")
      yield* TestClock.adjust(1)
      assert.isDefined(asked.pollUnsafe())
      assert.isTrue(yield* Fiber.join(asked))
    })
  )

  it.effect("knows who else can when the others have had a moment more", () =>
    Effect.gen(function* () {
      const agents = ["hangs", "works", "fails", "malformed"].map((name) => ({ name }) as AgentRecord)
      const asked = yield* Effect.forkChild(findWorkingAgents(links, agents, { turn: 1, othersMs: 500 }))
      yield* TestClock.adjust(499)
      assert.isUndefined(asked.pollUnsafe())
      yield* TestClock.adjust(1)
      const { able } = yield* Fiber.join(asked)
      assert.deepStrictEqual(
        [...able].map(({ name }) => name),
        ["works"]
      )
    })
  )

  it.effect("hears that none can when all have had their time", () =>
    Effect.gen(function* () {
      const asked = yield* ask("fails", "hangs")
      yield* TestClock.adjust(peerLimits.writeCheckTimeoutMs - 1)
      assert.isUndefined(asked.pollUnsafe())
      yield* TestClock.adjust(1)
      assert.isFalse(yield* Fiber.join(asked))
      const nobody = yield* ask()
      assert.isFalse(yield* Fiber.join(nobody))
    })
  )

  it.effect("asks some of every region, and all of them in time", () =>
    Effect.gen(function* () {
      const asked = new Array<AgentRecord>()
      const listening = {
        link: (agent: AgentRecord) => ({
          request: () =>
            Effect.as(
              Effect.sync(() => asked.push(agent)),
              { isWriting: false }
            )
        })
      } as unknown as PeerLinks["Service"]
      const agents = [1, 3, 40].flatMap((count, region) =>
        Array.from({ length: count }, (_, nodeId) => ({ nodeId, region: `r${region}` }) as AgentRecord)
      )
      const seen = new Set<AgentRecord>()
      for (let turn = 5; turn < 13; turn++) {
        assert.isFalse(yield* canAnyWork(listening, agents, turn))
        assert.isAtMost(asked.length, peerLimits.writeCheckRequestsMax)
        assert.deepStrictEqual([...new Set(asked.map(({ region }) => region))].toSorted(), ["r0", "r1", "r2"])
        for (const agent of asked.splice(0)) seen.add(agent)
      }
      assert.strictEqual(seen.size, agents.length)
    })
  )
})

describe("an agent that is asked", () => {
  const writes = { ask: Effect.succeed(true), isWriting: () => true } as unknown as WriteCheck["Service"]
  const answer = (logMs: number) => {
    const log = { ownBarrier: Effect.sleep(logMs) } as unknown as CommitLog["Service"]
    return Effect.gen(function* () {
      const asked = yield* Effect.forkChild(
        makeWorkCheckHandler(writes, log, { writeOverdueMs: () => 0 })({} as never, {} as never)
      )
      yield* TestClock.adjust(logMs)
      return yield* Fiber.join(asked)
    })
  }

  it.effect("takes nobody over while it may only just have found the log again itself", () =>
    Effect.gen(function* () {
      assert.deepStrictEqual(yield* answer(peerLimits.logPromptMs - 1), { isWriting: true })
      assert.deepStrictEqual(yield* answer(peerLimits.logPromptMs + 1), { isWriting: false })
    })
  )
})
