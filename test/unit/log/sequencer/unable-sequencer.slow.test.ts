/**
 * Goal: an agent that cannot append does not remain the sequencer, whatever it reports. Agents do not take the log from
 * each other endlessly if none can append, or if one cannot and does not notice.
 * Method: agents share a memory store in virtual time, and some have their own faults. A fake agent of an older version
 * reports that it is the sequencer for as long as it runs.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit } from "effect"
import { type FaultPlan } from "../../../fakes/faulty-metadata-store.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { type LogServer } from "#core/log/sequenced-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogRow, MetadataError } from "#core/ports/metadata-store.ts"
import { withLimits } from "../../../support/limits.ts"
import { batchOf, commitOf, createTopicOf, runOf } from "../log-builders.ts"
import {
  agentOf,
  allRows,
  entropyOf,
  HOME,
  inTime,
  type LogAgent,
  type LogWorld,
  makeWorld,
  nowMs,
  setClock,
  type Store
} from "../log-harness.ts"

let lastSegment = 0

const commit = ({ log }: LogAgent) => {
  lastSegment += 1
  return Effect.exit(log.submit(commitOf(lastSegment, [runOf([batchOf()])], { createdAtMs: log.nowMs() })))
}

/** The fault that occurs when every database server rejects the agent's password or certificate. */
const REFUSED = { kind: "fail-before", reason: "Misconfigured", outcome: "definite" } as const

/** While `isBroken`, appends of large entries end in `fate`. The small entries that start an epoch still succeed. */
const withoutLarge = (store: Store, isBroken: () => boolean, fate: Effect.Effect<never, MetadataError>): Store => ({
  ...store,
  append: (row) => Effect.suspend(() => (isBroken() && row.entry.length > 90 ? fate : store.append(row)))
})

const refusal = Effect.suspend(
  () => new MetadataError({ reason: "Misconfigured", outcome: "definite", operation: "append", cause: "no room" })
)

/** Commits through the agent repeatedly for `forMs`, and returns the longest time without a successful commit. */
const longestPauseMs = Effect.fnUntraced(function* (agent: LogAgent, forMs: number) {
  const startMs = yield* nowMs
  let lastMs = startMs
  let longestMs = 0
  while ((yield* nowMs) - startMs < forMs) {
    const done = yield* inTime(commit(agent))
    const atMs = yield* nowMs
    longestMs = Math.max(longestMs, atMs - lastMs)
    if (Exit.isSuccess(done)) lastMs = atMs
    yield* inTime(Effect.sleep(200))
  }
  return longestMs
})

const epochsOf = (world: LogWorld) => Effect.map(allRows(world.store), (rows) => rows.at(-1)!.epoch)

describe("when the database rejects only the sequencer, that agent", () => {
  it.effect("is replaced within seconds, and gets the log back only once the database accepts it again", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      let isRefused = false
      const plan: FaultPlan = () => (isRefused ? REFUSED : undefined)
      const first = yield* inTime(agentOf(world, { plan }))
      const other = yield* inTime(agentOf(world, { region: "west" }))
      yield* inTime(other.log.submit(createTopicOf("orders")))
      assert.isTrue(first.view.isActing())
      isRefused = true
      // The sequencer is still a member, so only its failed appends reveal the problem.
      const { sequencerSilentMs, takeoverForeignDelayMs, takeoverJitterMs } = logLimits
      const pauseMs = yield* longestPauseMs(other, 20_000)
      assert.isBelow(pauseMs, sequencerSilentMs + takeoverForeignDelayMs + takeoverJitterMs + 1_000)
      assert.strictEqual(yield* epochsOf(world), 2, "nobody takes it from the one that gets on")
      isRefused = false
      yield* inTime(Effect.sleep(2 * logLimits.sequencerHomeAfterMs))
      assert.isTrue(first.view.isActing())
      assert.isTrue(Exit.isSuccess(yield* inTime(commit(other))))
    })
  )

  it.effect("is replaced when its membership ends, even if the cluster is idle", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const first = yield* inTime(agentOf(world))
      const other = yield* inTime(agentOf(world, { region: "west" }))
      yield* inTime(other.log.submit(createTopicOf("orders")))
      yield* inTime(Effect.sleep(logLimits.sequencerStalledMs))
      world.peers.setListed(first.name, false)
      assert.isFalse(first.server.ping().isActing)
      yield* inTime(Effect.sleep(2 * logLimits.sequencerSilentMs))
      assert.isTrue(other.view.isActing())
    })
  )
})

/** Starts a fake sequencer of an older version, which fails every command but always reports that it is acting. */
const olderSequencer = Effect.fnUntraced(function* (world: LogWorld) {
  const session = entropyOf(77).uuid()
  const name = "older"
  const { seq, nonce } = yield* Effect.orDie(world.store.tail(0))
  const entry = encodeEntry([{ kind: "epoch-begun", holder: { name, session, region: HOME } }])
  const row: LogRow = { shard: 0, seq: seq + 1, epoch: 2, nonce: session, prevNonce: nonce, isKept: true, entry }
  const entered = world.peers.enter({ name, session, nodeId: 77, region: HOME })
  const server: LogServer["Service"] = {
    submit: () => Effect.succeed({ kind: "failed", reason: "Unavailable", outcome: "definite", why: "Misconfigured" }),
    update: () => row.seq,
    ping: () => ({ epoch: 2, tailSeq: row.seq, isActing: true, formatLevel: 1 })
  }
  entered.open(server)
  yield* Effect.orDie(world.store.append(row))
  const word = { epoch: 2, tailSeq: row.seq, rows: [], relayTo: [] }
  const tell = Effect.suspend(() =>
    Effect.forEach(entered.peers.members(), (member) => Effect.ignore(entered.peers.sendUpdate(member, word)))
  )
  yield* Effect.forkScoped(Effect.forever(Effect.andThen(tell, Effect.sleep(logLimits.sequencerHeartbeatMs))))
  return name
})

describe("a sequencer of an older version that the database rejects", () => {
  it.effect("is trusted only as long as it is a member", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const agent = yield* inTime(agentOf(world))
      yield* inTime(agent.log.submit(createTopicOf("orders")))
      const older = yield* olderSequencer(world)
      yield* inTime(Effect.sleep(5_000))
      assert.strictEqual(agent.view.holder()?.name, older)
      // Its membership lapses briefly, as it would with a slow database.
      world.peers.setListed(older, false)
      yield* inTime(Effect.sleep(logLimits.sequencerUnlistedMs / 2))
      world.peers.setListed(older, true)
      yield* inTime(Effect.sleep(logLimits.sequencerUnlistedMs))
      assert.strictEqual(agent.view.holder()?.name, older)
      world.peers.setListed(older, false)
      // The older sequencer has replaced a running one, which lengthens the wait.
      const silentMs = logLimits.sequencerSilentFactor * logLimits.sequencerSilentMs
      yield* inTime(Effect.sleep(logLimits.sequencerUnlistedMs + silentMs + 1_000))
      assert.isTrue(agent.view.isActing())
      assert.isTrue(Exit.isSuccess(yield* inTime(commit(agent))))
      yield* inTime(Effect.sleep(5_000))
      assert.strictEqual(yield* epochsOf(world), 3)
    })
  )
})

describe("a database that rejects the appends of all agents", () => {
  it.effect("causes no series of takeovers", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      let isRefusing = false
      const plan: FaultPlan = ({ operation }) => (isRefusing && operation === "append" ? REFUSED : undefined)
      const agents = yield* Effect.forEach([HOME, "west", "south"], (region) => agentOf(world, { region, plan }))
      yield* inTime(agents[1]!.log.submit(createTopicOf("orders")))
      isRefusing = true
      assert.isAbove(yield* longestPauseMs(agents[1]!, 20_000), 19_000)
      isRefusing = false
      assert.isBelow(yield* longestPauseMs(agents[1]!, 5_000), 3_000)
      assert.isAtMost(yield* epochsOf(world), 2)
    })
  )

  it.effect("causes fewer and fewer takeovers if it makes an exception for entries that start an epoch", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      let isFull = false
      const store = withoutLarge(world.store, () => isFull, refusal)
      const agents = yield* Effect.forEach([HOME, "west"], (region) => agentOf(world, { region, store }))
      yield* inTime(agents[1]!.log.submit(createTopicOf("orders")))
      isFull = true
      yield* longestPauseMs(agents[1]!, 30_000)
      const after30s = yield* epochsOf(world)
      yield* longestPauseMs(agents[1]!, 30_000)
      const after60s = yield* epochsOf(world)
      assert.isAtMost(after30s, 10)
      assert.isAtMost(after60s - after30s, 3)
      isFull = false
      assert.isBelow(yield* longestPauseMs(agents[1]!, 5_000), 4_000)
    })
  )
})

describe("an agent in the home region whose appends hang only for large entries", () => {
  it.effect("gets the log back less and less often", () =>
    Effect.gen(function* () {
      yield* setClock
      yield* withLimits({ sequencerHomeAfterMs: 3_000 })
      const world = yield* makeWorld
      let isBroken = false
      const store = withoutLarge(world.store, () => isBroken, Effect.never)
      const home = yield* inTime(agentOf(world, { store }))
      const away = yield* inTime(agentOf(world, { region: "west" }))
      yield* inTime(away.log.submit(createTopicOf("orders")))
      isBroken = true
      yield* longestPauseMs(away, 50_000)
      // The agent has the log at the start, and gets it back after 6, 12 and 24 s.
      assert.isAtMost(yield* epochsOf(world), 1 + 3 * 2)
      // A restart resets the backoff, because the operator has presumably fixed the problem.
      world.peers.set(home.name, "gone")
      isBroken = false
      const anew = yield* inTime(agentOf(world, { name: home.name, seed: 99 }))
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs + 2_000))
      assert.isTrue(anew.view.isActing())
    })
  )
})

describe("a fenced agent", () => {
  it.effect("hands the log over, and does not take over while it is fenced", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const first = yield* inTime(agentOf(world))
      const other = yield* inTime(agentOf(world, { region: "west" }))
      yield* inTime(other.log.submit(createTopicOf("orders")))
      world.peers.setFenced(first.name, true)
      const pauseMs = yield* longestPauseMs(other, 1_000)
      assert.isBelow(pauseMs, 500)
      assert.isTrue(other.view.isActing())
      world.peers.setListed(first.name, false)
      world.peers.set(other.name, "gone")
      yield* inTime(Effect.sleep(5_000))
      assert.isFalse(first.view.isActing())
      world.peers.setFenced(first.name, false)
      yield* inTime(Effect.sleep(1_000))
      assert.isTrue(first.view.isActing())
    })
  )
})
