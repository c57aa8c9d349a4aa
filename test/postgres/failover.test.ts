/**
 * Goal: a store follows a promotion at once, whatever the old primary does, and reports the state of every server.
 * Method: a real primary and its synchronous standby. The standby is promoted while the primary keeps running.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import { Effect, Fiber, Schedule } from "effect"
import * as postgres from "#backends/metadata/postgres/store.ts"
import { temporaryDirectory } from "../contract/metadata-store/files.ts"
import { rowOf, seqsOf, spanOf } from "../contract/metadata-store/rows.ts"
import { sql } from "../peers/postgres/postgres.ts"
import { runMeridian } from "../unit/bin/meridian-process.ts"
import { untilEffect } from "../support/until.ts"
import { optionsOf, serverOf } from "./postgres-store.ts"
import { openStore, startEmptyPair, startServer, untilStates } from "./replicated-pair.ts"

const RESUME_MS = 2_000

const startPair = Effect.tap(startEmptyPair, ({ opened }) => opened.store.append(rowOf(1)))

it.live("a standby is not a problem, and its failure and return are noticed", () =>
  Effect.gen(function* () {
    const { west, opened } = yield* startPair
    assert.deepEqual([opened.outOfUse(), opened.primaryRegion()], [[], "east"])
    yield* Effect.promise(() => west.kill("SIGINT"))
    yield* untilStates(opened, "primary,unreachable")
    assert.lengthOf(opened.outOfUse(), 1)
    yield* Effect.promise(() => west.startAgain())
    yield* untilStates(opened, "primary,standby")
    assert.isEmpty(opened.outOfUse())
  })
)

it.live.each(["running", "frozen"])("appends leave a replaced primary that is %s", (condition) =>
  Effect.gen(function* () {
    const { east, west, opened } = yield* startPair
    const thaw = Effect.sync(() => east.signalAll("SIGCONT"))
    yield* Effect.addFinalizer(() => thaw)
    const promote = yield* Effect.cached(Effect.promise(() => west.promote()))
    if (condition === "frozen") east.signalAll("SIGSTOP")
    else yield* promote
    const append = yield* Effect.forkChild(Effect.retry(opened.store.append(rowOf(2)), Schedule.spaced(50)))
    if (condition === "frozen") yield* untilStates(opened, "unreachable,standby")
    yield* promote
    assert.equal(yield* Effect.timeout(Fiber.join(append), RESUME_MS), "appended")
    yield* thaw
    yield* untilStates(opened, "replaced,primary")
    assert.equal(yield* opened.store.append(rowOf(3)), "appended")
    assert.equal(opened.primaryRegion(), "west")
  })
)

it.live("a store for a recovery writes nothing after a failover, and a new one works", () =>
  Effect.gen(function* () {
    const { west, urls, opened } = yield* startPair
    yield* opened.stopAtFailover
    assert.equal(yield* opened.store.append(rowOf(2)), "appended")
    yield* Effect.promise(() => west.promote())
    yield* untilStates(opened, "replaced,primary")
    assert.match((yield* Effect.flip(opened.store.append(rowOf(3)))).message, /promoted.*run the command again/)
    const again = yield* openStore(...urls)
    yield* again.stopAtFailover
    assert.equal(yield* again.store.append(rowOf(3)), "appended")
  })
)

it.live("a store for a recovery notices a failover although the server hides its timeline", () =>
  Effect.gen(function* () {
    const { east, west, urls } = yield* startPair
    yield* Effect.promise(() => sql(urls[0], "ALTER FUNCTION pg_control_system RENAME TO hidden"))
    const { store, stopAtFailover } = yield* openStore(...urls)
    yield* stopAtFailover
    yield* store.append(rowOf(2))
    yield* Effect.promise(() => east.kill("SIGINT"))
    yield* Effect.promise(() => west.promote())
    const append = Effect.orDie(Effect.flip(store.append(rowOf(3))))
    yield* untilEffect(
      "the refusal",
      Effect.map(append, ({ message }) => message.includes("run the command again"))
    )
  })
)

it.live("a failover in mid-flight leaves a hole, which no confirmation hides and a resent row fills", () =>
  Effect.gen(function* () {
    const { east, west, urls, opened } = yield* startPair
    const { store, reportStore } = opened
    const ask = (statement: string) => Effect.promise(() => sql(urls[0], statement))
    const appendAhead = (seq: number) => store.append(rowOf(seq, { anchor: spanOf(1) }))
    assert.equal(yield* appendAhead(3), "appended")

    // Both commits wait for the standby at the same time, and are invisible meanwhile.
    yield* Effect.promise(() => west.kill("SIGINT"))
    const inFlight = yield* Effect.forEach([2, 4], (seq) => Effect.forkChild(Effect.flip(appendAhead(seq))))
    const waiting = "FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND datname = current_database()"
    yield* untilEffect(
      "two waiting commits",
      Effect.map(ask(`SELECT 1 ${waiting}`), ({ length }) => length === 2)
    )
    assert.deepEqual(yield* seqsOf(reportStore), [1, 3])
    yield* ask(`SELECT pg_cancel_backend(pid) ${waiting}`)
    for (const append of inFlight) assert.equal((yield* Fiber.join(append)).outcome, "indefinite")
    assert.deepEqual(yield* seqsOf(reportStore), [1, 2, 3, 4])

    yield* Effect.promise(() => east.kill("SIGQUIT"))
    yield* Effect.promise(() => west.startAgain())
    yield* Effect.promise(() => west.promote())
    yield* untilStates(opened, "unreachable,primary")
    assert.deepEqual(yield* seqsOf(store), [1, 3])
    assert.match((yield* Effect.flip(store.confirm(spanOf(2, 3)))).message, /was gone/)
    assert.equal(yield* store.append(rowOf(4, { anchor: spanOf(2, 3) })), "taken")
    assert.equal(yield* appendAhead(2), "appended")
    yield* store.confirm(spanOf(2, 3))
  })
)

it.live("a new or a verified store uses the highest timeline, until that server is stopped for a restore", () =>
  Effect.gen(function* () {
    const { west, urls, opened } = yield* startPair
    yield* Effect.promise(() => west.promote())
    assert.match((yield* opened.store.verifyPrimary)!, /was promoted, but .* still runs/)
    assert.equal(opened.primaryRegion(), "west")
    yield* opened.store.append(rowOf(2))
    assert.equal((yield* (yield* openStore(...urls)).store.tail(0)).seq, 2)

    yield* Effect.promise(() => west.kill("SIGINT"))
    yield* Effect.flip(opened.store.tail(0))
    assert.match(opened.outOfUse().join(), /If you have restored it on purpose/)
    assert.equal((yield* (yield* openStore(...urls)).reportStore.tail(0)).seq, 1)
  })
)

it.live("proxies in several regions do not reveal the primary's region", () =>
  Effect.gen(function* () {
    const url = (yield* startServer("")).url()
    for (const [regions, expected] of [
      [["west"], "west"],
      [["west", "north"], undefined]
    ] as const) {
      const opened = yield* postgres.open(optionsOf(...regions.map((region) => serverOf(url, { region }))))
      yield* opened.schema
      assert.equal(opened.primaryRegion(), expected)
    }
  })
)

it.live("metadata check describes each server of a multi-host URL", () =>
  Effect.gen(function* () {
    const { east, west, urls } = yield* startPair
    const file = join(yield* temporaryDirectory, "topology.yaml")
    const metadata = { url: urls[0].replace(`:${east.port}/`, `:${east.port},127.0.0.1:${west.port}/`) }
    const buckets = [{ name: "east", region: "east", url: "memory:" }]
    writeFileSync(file, JSON.stringify({ cluster: "test", regions: [{ name: "east" }], buckets, metadata }))
    const expectCheck = Effect.fnUntraced(function* (code: number, output: RegExp) {
      const { exitCode, stdout, stderr } = yield* Effect.promise(() =>
        runMeridian("metadata", "check", "--config", file)
      )
      assert.match(stdout, output, stderr)
      assert.equal(exitCode, code)
    })
    yield* expectCheck(0, /wait for a synchronous standby: \*[^]*a standby: agents use it/)
    yield* Effect.promise(() => west.kill("SIGINT"))
    yield* expectCheck(1, /no synchronous standby is connected[^]*nothing is listening/)
    yield* Effect.promise(() => west.startAgain().then(west.promote))
    yield* expectCheck(0, /cannot be used: .* was replaced[^]*wait for no synchronous standby/)
  })
)

it.live("a promoted standby has connections for a takeover before any call needs them", () =>
  Effect.gen(function* () {
    const { west, urls, opened } = yield* startPair
    yield* Effect.promise(() => west.promote())
    yield* untilStates(opened, "replaced,primary")
    const others = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND pid <> pg_backend_pid()"
    yield* untilEffect(
      "the probe's connection and three others",
      Effect.promise(async () => (await sql(urls[1], others)).length === 4)
    )
  })
)
