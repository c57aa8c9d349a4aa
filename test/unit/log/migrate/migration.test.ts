/**
 * Goal: a stopped cluster's log is migrated exactly once, whatever fails, and a running cluster's log never is.
 * Method: agents open an old log on an in-memory store in virtual time.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Layer } from "effect"
import { FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import { mayEnforceAcls } from "#core/log/features/security/recorded-mode.ts"
import { migrateLog } from "#core/log/migrate/migration.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { directLog } from "#core/log/upkeep/direct-log.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataError, MetadataStore } from "#core/ports/metadata-store.ts"
import { idOf, rowAfter } from "../log-builders.ts"
import { allRows, entropyOf, inTime, memoryStore, nowMs, setClock } from "../log-harness.ts"

const TTL_MS = 3_000
const ADDRESSES = { host: "127.0.0.1", port: 1, peerHost: "127.0.0.1", peerPort: 2 }
const OLD_AGENT = { name: "old-1", session: idOf("nonce", 99), region: "east", zone: "", ...ADDRESSES }

/** Returns a store whose log has had a sequencer, and a function that appends as that sequencer. */
const oldLog = Effect.fnUntraced(function* (level = 6) {
  yield* setClock
  const store = yield* memoryStore
  const state = createLogState(0)
  const append = Effect.fnUntraced(function* (effects, epoch = 1) {
    const row = rowAfter(state, effects, { epoch })
    const outcome = yield* store.append(row)
    applyRow(state, row)
    return outcome
  })
  yield* append([{ kind: "genesis", clusterId: idOf("cluster", 1) }], 0)
  yield* append([{ kind: "epoch-begun", holder: OLD_AGENT }])
  yield* append(level > 1 ? [{ kind: "format-raised", level }] : [])
  return { store, state, append }
})
const OLD_ROWS = 3

const opened = (step, store, seed = 1) =>
  Effect.andThen(step, FollowedLog.FollowedLog).pipe(
    Effect.map(({ tail }) => tail.state.formatLevel),
    Effect.provide(FollowedLog.layer({ shard: 0 })),
    Effect.provide([Layer.succeed(MetadataStore, store), Layer.succeed(Entropy, entropyOf(seed))])
  )

const migrated = (store, seed?) => opened(migrateLog(TTL_MS), store, seed)
const addedRows = (store) => Effect.map(allRows(store), (rows) => rows.slice(OLD_ROWS))
const keepRenewing = (store) => Effect.forever(Effect.andThen(store.register(OLD_AGENT, TTL_MS), Effect.sleep(1_000)))

it.effect.each([1, 4, 5, 6])(
  "agents that start at once migrate level %i with one entry, which fences the old sequencer",
  (level) =>
    Effect.gen(function* () {
      const { store, append } = yield* oldLog(level)
      const slow = { ...store, append: (row) => Effect.delay(store.append(row), 100) }
      const starts = [1, 2, 3].map((seed) => migrated(slow, seed))
      assert.deepEqual(yield* inTime(Effect.all(starts, { concurrency: "unbounded" })), [7, 7, 7])
      assert.deepEqual(
        (yield* addedRows(store)).map(({ isKept }) => isKept),
        [true]
      )
      assert.equal(yield* append([]), "taken")
    })
)

it.effect("ignores a row that the old sequencer had in flight behind a hole", () =>
  Effect.gen(function* () {
    const { store, state } = yield* oldLog()
    applyRow(state, rowAfter(state, [], { epoch: 1 }))
    yield* store.append(rowAfter(state, [{ kind: "producer-ids-allocated", first: 0, count: 1 }], { epoch: 1 }))
    assert.equal(yield* inTime(migrated(store)), FORMAT_LEVEL_MIN)
    const isWithoutStray = FollowedLog.FollowedLog.useSync(({ tail }) => assert.equal(tail.state.seq, OLD_ROWS + 1))
    assert.equal(yield* inTime(opened(isWithoutStray, store, 2)), FORMAT_LEVEL_MIN)
  })
)

it.effect.each([true, false])("keeps the next agent from ignoring the ACLs of an old log (has ACLs: %s)", (hasAcls) =>
  Effect.gen(function* () {
    const { store, append } = yield* oldLog()
    if (hasAcls) yield* append([{ kind: "security-changed", table: "acls", rows: [["acl", ""]] }])
    yield* inTime(migrated(store))
    const check = FollowedLog.FollowedLog.useSync(({ tail }) => assert.equal(mayEnforceAcls(tail.state), hasAcls))
    assert.equal(yield* inTime(opened(check, store, 2)), FORMAT_LEVEL_MIN)
  })
)

it.effect("an agent joins another that has just migrated the log and become a member", () =>
  Effect.gen(function* () {
    const { store } = yield* oldLog()
    const first = Effect.andThen(migrated(store, 1), keepRenewing(store))
    yield* Effect.forkChild(first)
    assert.equal(yield* inTime(Effect.delay(migrated(store, 2), 2_000)), FORMAT_LEVEL_MIN)
  })
)

it.effect("the next start completes a migration that was killed before or after any database call", () =>
  Effect.gen(function* () {
    for (let killedAt = 0, isKilled = true; isKilled; killedAt += 1) {
      const { store } = yield* oldLog()
      let steps = 0
      const step = Effect.suspend(() => (steps++ >= killedAt ? Effect.never : Effect.void))
      const mortal = (call) => Effect.tap(Effect.andThen(step, call), step)
      const dying = {
        ...store,
        agents: mortal(store.agents),
        append: (row) => mortal(store.append(row)),
        noteProgress: (note) => mortal(store.noteProgress(note))
      }
      const killed = Effect.repeat(Effect.sleep(5), { until: () => steps > killedAt })
      yield* inTime(Effect.raceFirst(opened(migrateLog(100), dying), killed))
      isKilled = steps > killedAt
      assert.equal(yield* inTime(opened(migrateLog(100), store, 2)), FORMAT_LEVEL_MIN)
      assert.lengthOf(yield* addedRows(store), 1, `killed at step ${killedAt}`)
    }
  })
)

it.effect("refuses while an old agent runs, and waits for the membership of a killed one", () =>
  Effect.gen(function* () {
    const { store } = yield* oldLog()
    const { message } = yield* inTime(Effect.raceFirst(keepRenewing(store), Effect.flip(migrated(store))))
    assert.match(message, /format level 6, .*\(old-1\)\. Stop all of them.*to 0\.5\.0, and wait/)
    assert.isEmpty(yield* addedRows(store))
    assert.isNotEmpty(yield* store.agents)
    assert.equal(yield* inTime(migrated(store)), FORMAT_LEVEL_MIN)
  })
)

it.effect.each(["hang", "fail"])("does not take a running cluster for a stopped one while writes %s", (fault) =>
  Effect.gen(function* () {
    const { store } = yield* oldLog()
    const endMs = (yield* nowMs) + 10_000
    const error = new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "write", cause: "down" })
    const outage = Effect.flatMap(nowMs, (ms) =>
      ms >= endMs ? Effect.void : fault === "hang" ? Effect.sleep(endMs - ms) : Effect.fail(error)
    )
    const failing = {
      ...store,
      append: (row) => Effect.andThen(outage, store.append(row)),
      noteProgress: (note) => Effect.andThen(outage, store.noteProgress(note))
    }
    const returning = Effect.delay(keepRenewing(store), 10_000 + TTL_MS)
    const refusal = yield* inTime(Effect.raceFirst(returning, Effect.flip(migrated(failing))))
    assert.equal(refusal._tag, "OldAgentsRunning")
    assert.isEmpty(yield* addedRows(store))
  })
)

it.effect("waits while a sequencer without a membership appends", () =>
  Effect.gen(function* () {
    const { store, append } = yield* oldLog()
    const appends = Effect.all(Array.from({ length: 5 }, () => Effect.delay(append([]), 2_000)))
    const [outcomes, level] = yield* inTime(Effect.all([appends, migrated(store)], { concurrency: 2 }))
    assert.deepEqual([new Set(outcomes), level], [new Set(["appended"]), FORMAT_LEVEL_MIN])
  })
)

it.effect("a command that writes to the database refuses an old log, and leaves it unchanged", () =>
  Effect.gen(function* () {
    const { store } = yield* oldLog()
    const { message } = yield* inTime(Effect.flip(opened(directLog, store)))
    assert.match(message, /format level 6: .*start an agent of this version/)
    assert.isEmpty(yield* addedRows(store))
  })
)
