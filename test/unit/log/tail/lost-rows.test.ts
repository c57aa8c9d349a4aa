/**
 * Goal: agents detect a database that has lost acknowledged rows, for example because a lagging standby was promoted or
 * a backup was restored. Until an operator accepts the loss, nothing is acknowledged and no agent starts.
 * Method: agents share an in-memory database that the test reverts to an earlier state, in virtual time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber, Scope } from "effect"
import { acceptLoss, readLosses } from "#core/log/tail/log-history.ts"
import { statusLimits } from "#reports/status/limits.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { batchOf, commitOf, createTopicOf, runOf } from "../log-builders.ts"
import { agentOf, allRows, inTime, makeWorld, nowMs, setClock } from "../log-harness.ts"

let segments = 0
const commit = (log) =>
  Effect.gen(function* () {
    const createdAtMs = Math.floor(yield* nowMs)
    const answer = yield* log.submit(commitOf(++segments, [runOf([batchOf()])], { createdAtMs }))
    return answer.runs[0][0].baseOffset
  })

/** Runs barriers as often as a readiness probe does, until the agent's log stops. Returns the reason for the stop. */
const probed = (log) =>
  inTime(
    Effect.gen(function* () {
      for (;;) {
        const asked = yield* Effect.result(log.barrier)
        if (asked._tag === "Failure" && asked.failure.reason === "LogStopped") return String(asked.failure.cause)
        yield* Effect.sleep(statusLimits.readinessProbeMs)
      }
    })
  )

/** Starts two agents and a topic. The first is the sequencer, and acknowledges `lost` commits that `putBack` undoes. */
const failover = Effect.fnUntraced(function* (lost) {
  yield* setClock
  const world = yield* makeWorld
  const one = yield* inTime(agentOf(world, { name: "one" }))
  yield* inTime(one.log.submit(createTopicOf("orders")))
  const two = yield* inTime(agentOf(world, { name: "two" }))
  yield* inTime(commit(one.log))
  const putBack = world.snapshot()
  for (let n = 0; n < lost; n += 1) yield* inTime(commit(one.log))
  return { world, one, two, putBack }
})

describe("a database that lost rows", () => {
  it.effect("gets no further commit, and stops every agent", () =>
    Effect.gen(function* () {
      const { world, one, two, putBack } = yield* failover(3)
      putBack()
      const { length } = yield* allRows(world.store)
      assert.isTrue(Exit.isFailure(yield* inTime(Effect.exit(commit(one.log)))))
      assert.lengthOf(yield* allRows(world.store), length, "nothing follows on a hole")
      assert.match(yield* probed(one.log), /lost/)
      assert.match(yield* probed(two.log), /lost/)
      assert.isTrue(Exit.isFailure(yield* inTime(Effect.exit(commit(two.log)))))
      assert.lengthOf(yield* allRows(world.store), length)
    })
  )

  it.effect("stops even an agent that never saw the lost rows, before that agent acknowledges anything", () =>
    Effect.gen(function* () {
      const { world, one, two, putBack } = yield* failover(2)
      world.peers.set("one", "silent")
      putBack()
      const newcomer = yield* inTime(agentOf(world, { name: "newcomer" }))
      const committed = yield* Effect.forkScoped(Effect.exit(commit(newcomer.log)))
      yield* inTime(Effect.sleep(5_000))
      const { epoch } = newcomer.log.state
      assert.isEmpty(
        (yield* allRows(world.store)).filter((row) => row.epoch > epoch),
        "it does not take over: another agent knows more than the database"
      )
      assert.match(yield* probed(two.log), /lost/)
      assert.isTrue(Exit.isFailure(yield* inTime(Fiber.join(committed))))
      assert.match(yield* probed(newcomer.log), /lost/)
      world.peers.set("one", "up")
      assert.match(yield* probed(one.log), /lost/, "the sequencer wakes up")
    })
  )

  it.effect("lets no agent start until the loss is accepted, after which the log continues", () =>
    Effect.gen(function* () {
      const { world, one, putBack } = yield* failover(2)
      putBack()
      yield* probed(one.log)
      yield* inTime(Effect.sleep(1_000))
      const refused = yield* inTime(Effect.exit(Effect.scoped(agentOf(world, { name: "three" }))))
      assert.match(String(refused.cause), /lost acknowledged rows.*meridian metadata recover/)
      yield* acceptLoss(world.store, 0, yield* readLosses(world.store, 0))
      for (const name of ["one", "two"]) world.peers.set(name, "gone")
      const scope = yield* Scope.fork(yield* Effect.scope)
      const four = yield* inTime(Scope.provide(agentOf(world, { name: "four" }), scope))
      assert.equal(yield* inTime(commit(four.log)), 1)
    })
  )

  it.effect("causes a log event that lists the lost records", () =>
    Effect.gen(function* () {
      const logs = new LogCollector()
      yield* Effect.gen(function* () {
        const { one, putBack } = yield* failover(3)
        putBack()
        yield* probed(one.log)
        yield* inTime(Effect.sleep(1_000))
      }).pipe(Effect.provide(logs.layer))
      const event = logs.lines().find((text) => text.includes("database.rows_lost"))
      assert.match(event, /3 records: orders\/0 offsets 1 to 3/)
    })
  )
})

describe("a log that has diverged from a frozen agent's history", () => {
  it.effect("is detected when the agent resumes, even if the log is as long as its own history", () =>
    Effect.gen(function* () {
      const { world, one, putBack } = yield* failover(1)
      // The agents that know the lost row are frozen or dead, so they cannot warn the new agent.
      world.peers.set("one", "silent")
      world.peers.set("two", "gone")
      putBack()
      const three = yield* inTime(agentOf(world, { name: "three" }))
      yield* inTime(commit(three.log))
      while (three.log.state.seq < one.log.state.seq) yield* inTime(commit(three.log))
      world.peers.set("one", "up")
      assert.match(yield* probed(one.log), /lost rows|predecessor/)
      assert.match(yield* probed(three.log), /lost/, "and the others stop")
    })
  )

  it.effect("stops only that agent if the loss was accepted while it was frozen", () =>
    Effect.gen(function* () {
      const { world, one, two, putBack } = yield* failover(2)
      world.peers.set("one", "silent")
      putBack()
      yield* probed(two.log)
      yield* inTime(Effect.sleep(1_000))
      yield* acceptLoss(world.store, 0, yield* readLosses(world.store, 0))
      world.peers.set("two", "gone")
      const three = yield* inTime(agentOf(world, { name: "three" }))
      yield* inTime(commit(three.log))
      world.peers.set("one", "up")
      yield* probed(one.log)
      yield* inTime(Effect.sleep(5_000))
      yield* inTime(commit(three.log))
      const { found, accepted } = yield* readLosses(world.store, 0)
      assert.equal(found, accepted)
    })
  )
})
