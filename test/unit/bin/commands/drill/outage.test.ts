/**
 * Goal: a playground takes a region away while somebody wants it, and the region always comes back.
 * Method: the real directories, and a program that sleeps in the place of an agent.
 */
import { execFileSync, spawn } from "node:child_process"
import { existsSync, mkdirSync, renameSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it, vi } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { parseTopology } from "#regions/topology/topology.ts"
import { programLimits } from "../../../../../bin/limits.ts"
import { topologyText } from "../../../../../bin/commands/playground/plan.ts"
import { makeOutages } from "../../../../../bin/commands/playground/outage.ts"
import {
  requestOutage,
  endOutage,
  readOutageResponse,
  type OutageRequest
} from "../../../../../bin/commands/playground/outage-files.ts"
import { untilEffect } from "../../../../support/until.ts"
import { temporaryDirectory } from "../../temporary-directory.ts"

const REGION = "us-west-2"

/** Lets the playground check for a request once. */
const nextCheck = TestClock.adjust(programLimits.outageCheckMs)

const playground = Effect.gen(function* () {
  const dir = temporaryDirectory()
  const parsed = parseTopology(topologyText(), join(dir, "topology.yaml"))
  const topology = parsed._tag === "Success" ? parsed.success : assert.fail(parsed.failure.message)
  const bucket = join(dir, "buckets", REGION)
  mkdirSync(bucket, { recursive: true })
  const child = spawn("sleep", ["600"])
  yield* Effect.addFinalizer(() => Effect.sync(() => void child.kill("SIGKILL")))
  const events: Array<string> = []
  const kills: Array<string> = []
  const agentOf = (region: string) => ({
    region,
    ready: Effect.void,
    gone: Effect.never,
    pid: () => (region === REGION ? child.pid : process.pid),
    kill: () => void kills.push(region)
  })
  const start = Effect.gen(function* () {
    const outages = makeOutages({ dir, topology, onEvent: (text) => events.push(text) })
    yield* outages.watch(["us-east-1", REGION].map(agentOf))
    return outages
  })
  const isFrozen = (): boolean => /T/.test(execFileSync("ps", ["-o", "stat=", "-p", String(child.pid)]).toString())
  const request = (changes: Partial<OutageRequest> = {}): OutageRequest => {
    return { id: "1", region: REGION, how: "kill", pid: process.pid, untilMs: Date.now() + 600_000, ...changes }
  }
  const reaches = (state: string) =>
    untilEffect(
      `the outage is in state ${state}`,
      Effect.map(nextCheck, () => readOutageResponse(dir)?.state === state)
    )
  return { dir, bucket, kills, events, start, isFrozen, request, reaches }
})

describe("a region that a drill takes away", () => {
  it.effect("is killed and kept down, with its bucket offline, until the drill ends it", () =>
    Effect.gen(function* () {
      const { dir, bucket, kills, start, request, reaches } = yield* playground
      const { isDown } = yield* start
      requestOutage(dir, request())
      yield* reaches("away")
      assert.deepStrictEqual([kills, isDown(REGION), isDown("us-east-1")], [[REGION], true, false])
      assert.isFalse(existsSync(bucket))
      assert.strictEqual(readOutageResponse(dir)!.text, "1 agent killed, 1 bucket offline")
      endOutage(dir, "another's")
      yield* nextCheck
      assert.isTrue(isDown(REGION))
      endOutage(dir, request().id)
      yield* reaches("back")
      assert.isTrue(existsSync(bucket))
      assert.isFalse(isDown(REGION))
    }).pipe(Effect.scoped)
  )

  it.effect("hangs with --how freeze, and goes on when its time is over", () =>
    Effect.gen(function* () {
      const { dir, bucket, kills, start, isFrozen, request, reaches } = yield* playground
      yield* start
      const freeze = request({ how: "freeze" })
      requestOutage(dir, freeze)
      yield* reaches("away")
      assert.deepStrictEqual([kills, existsSync(bucket)], [[], false])
      // A signal takes effect when its process next gets a processor.
      yield* untilEffect("the region is frozen", isFrozen)
      using _ = vi.spyOn(Date, "now").mockReturnValue(freeze.untilMs)
      yield* reaches("back")
      assert.deepStrictEqual([isFrozen(), existsSync(bucket)], [false, true])
    }).pipe(Effect.scoped)
  )

  it.effect("comes back when the drill's process is gone, and when the playground stops", () =>
    Effect.gen(function* () {
      const { dir, bucket, start, isFrozen, request, reaches } = yield* playground
      const drill = spawn("sleep", ["600"])
      yield* Effect.scoped(
        Effect.gen(function* () {
          yield* start
          requestOutage(dir, request({ pid: drill.pid! }))
          yield* reaches("away")
          drill.kill("SIGKILL")
          yield* reaches("back")
          requestOutage(dir, request({ id: "2", how: "freeze" }))
          yield* reaches("away")
        })
      )
      assert.deepStrictEqual([isFrozen(), existsSync(bucket)], [false, true])
    }).pipe(Effect.scoped)
  )

  it.effect("has its bucket after a playground that was killed meanwhile, and an old request does nothing", () =>
    Effect.gen(function* () {
      const { dir, bucket, kills, start, request } = yield* playground
      renameSync(bucket, `${bucket}.taken-away`)
      requestOutage(dir, request())
      yield* start
      yield* nextCheck
      assert.isTrue(existsSync(bucket))
      assert.isEmpty(kills)
    }).pipe(Effect.scoped)
  )

  it.effect("must exist; what is no request is none", () =>
    Effect.gen(function* () {
      const { dir, kills, start, request, reaches } = yield* playground
      yield* start
      for (const text of ["", "[]", "null", JSON.stringify({ ...request(), pid: -1 })]) {
        writeFileSync(join(dir, "outage.json"), text)
        yield* nextCheck
        assert.isUndefined(readOutageResponse(dir), text)
      }
      requestOutage(dir, request({ region: "north" }))
      yield* reaches("failed")
      assert.strictEqual(readOutageResponse(dir)!.text, "the playground has no region north")
      assert.isEmpty(kills)
    }).pipe(Effect.scoped)
  )
})
