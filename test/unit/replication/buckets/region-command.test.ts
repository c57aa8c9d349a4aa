/**
 * Goal: whichever agent is asked to drain a region, it knows whether the region's clients have somewhere to go.
 * Method: agents as members of the memory store (started-agent.ts), and a log that takes every change.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { ClusterView } from "#core/ports/cluster-view.ts"
import * as entropy from "#backends/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { bucketMembersOf } from "#regions/bucket-members.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { regionHandlers } from "#replication/buckets/region-command.ts"
import { type AgentReport, encodeReport } from "#regions/agent-report.ts"
import { startAgent } from "../../regions/started-agent.ts"
import { runCommand } from "../../../support/cluster-commands.ts"

const REGIONS = ["r1", "r2", "r3"]
const topology = {
  regions: REGIONS.map((name) => ({ name, zones: [] })),
  buckets: REGIONS.map((name) => ({ name, region: name, zone: name, location: { kind: "memory" as const } })),
  bucketSets: new Map([["quorum", { name: "quorum", buckets: REGIONS, writes: 2, failureDomain: "region" as const }]])
}
const incarnation = { id: "", emptySinceMs: 0 }

const none = { recordsWrittenPerSecond: 0, bytesWrittenPerSecond: 0, recordsReadPerSecond: 0, bytesReadPerSecond: 0 }
const reportWith = (topology: AgentReport["topology"]): Buffer =>
  encodeReport({
    version: "0.1.0",
    upForMs: 1,
    notReady: [],
    notes: [],
    isFenced: false,
    connections: 0,
    ...none,
    topics: [],
    buckets: [],
    database: { silentForMs: 0 },
    sequencer: { epoch: 1, isActing: false },
    ...(topology === undefined ? {} : { topology })
  })
const REPORT = reportWith({ digest: "d", regions: REGIONS, buckets: REGIONS })
/** All other agents send the same report, or are too old to send one. */
const linksThat = (report: Buffer | "older") =>
  ({
    link: () => ({
      request: () => (report === "older" ? Effect.fail({ reason: "Malformed" }) : Effect.succeed({ report }))
    })
  }) as never

/** A log that keeps the configs of one resource. */
const makeLog = () => {
  let configs = new Map<string, string>()
  return {
    state: { archive: { timeline: 0 }, configsOf: () => configs, usedLocalSets: new Set(), atRisk: new Map() },
    nowMs: () => 1_000,
    barrier: Effect.void,
    submit: ({ after }: { readonly after: Iterable<readonly [string, string]> }) =>
      Effect.sync(() => {
        configs = new Map(after)
        return { result: "configured" }
      })
  }
}

const openCommand = Effect.fnUntraced(function* (
  asked: { readonly view: ClusterView["Service"]; readonly directory: PeerDirectory["Service"] },
  { log = makeLog(), awayBucket = "", others = REPORT as Buffer | "older" } = {}
) {
  const bucketSets = new ActiveBucketSets(topology)
  bucketSets.follow(log.state)
  const buckets = REGIONS.map((name, index) => ({
    name,
    writes: name === awayBucket ? "suspended" : "healthy",
    putMs: 10 * (index + 1)
  }))
  const handlers = yield* regionHandlers({ topology, bucketSets, incarnationOf: () => incarnation }).pipe(
    Effect.provide(entropy.layer),
    Effect.provideService(ClusterView, asked.view),
    Effect.provideService(CommitLog, log as never),
    Effect.provideService(MetadataStore, yield* memoryMetadata.make),
    Effect.provideService(PeerDirectory, asked.directory),
    Effect.provideService(PeerLinks, linksThat(others)),
    Effect.provideService(QuorumStatus, { buckets: () => buckets } as never)
  )
  return (args) => runCommand(handlers, "region", args)
})

type Opening = Parameters<typeof openCommand>

const change = (asked: Opening[0], action: string, region: string, options?: Opening[1]) =>
  Effect.flatMap(openCommand(asked, options), (run) => Effect.result(run({ action, region })))

const drain = (asked: Parameters<typeof change>[0], region: string) => change(asked, "drain", region)

describe("a region whose clients only one other region has a guest listener for", () => {
  it.effect("can be drained through any agent, but only while that region runs", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      yield* startAgent(store, { name: "a", region: "r1" })
      const third = yield* startAgent(store, { name: "b", region: "r2" })
      const listening = yield* startAgent(store, { name: "c", region: "r3", guests: ["r1"] })
      yield* TestClock.adjust(2_000)
      assert.strictEqual((yield* drain(third, "r1"))._tag, "Success")
      yield* listening.stop
      yield* TestClock.adjust(2_000)
      const refused = yield* drain(third, "r1")
      assert.match(refused._tag === "Failure" ? refused.failure.message : "", /would have nowhere to go/)
    })
  )
})

describe("a region with segments at risk", () => {
  it.effect("cannot be evacuated, and the message names both fixes", () =>
    Effect.gen(function* () {
      const asked = yield* startAgent(yield* memoryMetadata.make, { name: "b", region: "r2", guests: ["r1"] })
      const log = makeLog()
      log.state.atRisk.set("id", { region: "r1", segmentBytes: 1, createdAtMs: 0 })
      const refused = yield* change(asked, "evacuate", "r1", { log })
      assert.match(refused.failure.message, /only known copy of 1 segment.*region drain r1.*region abandon r1/)
    })
  )
})

describe("a dry run of an abandonment", () => {
  it.effect("is refused while the agent runs another one, which does not block the real command", () =>
    Effect.gen(function* () {
      const asked = yield* startAgent(yield* memoryMetadata.make, { name: "b", region: "r2" })
      const barrier = Effect.andThen(Effect.sleep(10), Effect.fail({ message: "the search has started" }))
      const run = yield* openCommand(asked, { log: { ...makeLog(), barrier } })
      const messagesOf = Effect.fnUntraced(function* (...actions: ReadonlyArray<string>) {
        const send = (action: string) => Effect.flip(run({ action, region: "r1" }))
        const running = yield* Effect.forkChild(Effect.forEach(actions, send, { concurrency: "unbounded" }))
        yield* TestClock.adjust(10)
        return (yield* Fiber.join(running)).map(({ message }) => message).join("; ")
      })
      assert.match(
        yield* messagesOf("abandon-preview", "abandon-preview", "abandon"),
        /has started; .*another dry run.*has started$/
      )
      assert.match(yield* messagesOf("abandon-preview"), /has started$/)
    })
  )
})

describe("a region with a pinned topic", () => {
  it.effect("can be drained, and keeps serving the topic, but cannot be evacuated", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const asked = yield* startAgent(store, { name: "b", region: "r2", guests: ["r1"] })
      const log = makeLog()
      const topics = [{ name: "clicks", configs: new Map([["meridian.placement", "local:r1"]]) }]
      log.state = Object.assign(createLogState(0), log.state, {
        usedLocalSets: new Set(["local=r1"]),
        topics: () => topics
      })
      const evacuated = yield* change(asked, "evacuate", "r1", { log })
      assert.match(evacuated.failure.message, /^r1 cannot be evacuated, because these topics are pinned to r1: clicks/)
      const drained = yield* change(asked, "drain", "r1", { log })
      assert.deepStrictEqual(drained.success, { drained: ["r1"], pinnedTopics: "clicks" })
    })
  )
})

describe("an agent of an agent group", () => {
  it.effect("refuses to drain a region, because it does not know where the production clients could go", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const agentGroup = { name: "etl", isReadOnly: false }
      const loader = yield* startAgent(store, { name: "a", region: "r2", guests: ["r1"], agentGroup })
      const refused = yield* drain(loader, "r1")
      assert.match(refused._tag === "Failure" ? refused.failure.message : "", /send the command to a production agent/)
    })
  )
})

describe("a region that is evacuated", () => {
  const cluster = Effect.gen(function* () {
    const store = yield* memoryMetadata.make
    const [asked] = yield* Effect.forEach(REGIONS, (region) =>
      startAgent(store, { name: `a-${region}`, region, guests: REGIONS.filter((other) => other !== region) })
    )
    yield* TestClock.adjust(2_000)
    return asked!
  })

  it.effect("leaves the quorum, reports the remaining work and what a write waits for, and can be restored", () =>
    Effect.gen(function* () {
      const asked = yield* cluster
      const log = makeLog()
      const evacuated = yield* change(asked, "evacuate", "r1", { log })
      assert.deepStrictEqual(evacuated._tag === "Success" ? evacuated.success : evacuated.failure.message, {
        drained: ["r1"],
        rest: [{ bucket: "r1", unchecked: ["r2", "r3"], waitMs: 1_260_000, copiesMissing: 0 }],
        writes: { before: { writes: 2, of: 3, ms: 20 }, after: { writes: 2, of: 2, ms: 30 } }
      })
      assert.strictEqual(bucketMembersOf(log.state as never).get("r1")?.state, "leaving")
      const second = yield* change(asked, "evacuate", "r2", { log })
      assert.match(
        second._tag === "Failure" ? second.failure.message : "",
        /copies in 1 region, and need 2: r1 is already evacuated/
      )
      yield* change(asked, "restore", "r1", { log })
      assert.strictEqual(bucketMembersOf(log.state as never).get("r1")?.state, "counts")
      assert.strictEqual((yield* change(asked, "evacuate", "r2", { log }))._tag, "Success")
    })
  )

  it.effect("reports a topic that was pinned after the check, instead of its progress", () =>
    Effect.gen(function* () {
      const [asked, log] = [yield* cluster, makeLog()]
      yield* change(asked, "evacuate", "r1", { log })
      log.state = Object.assign(createLogState(0), log.state, {
        usedLocalSets: new Set(["local=r1"]),
        topics: () => [{ name: "clicks", configs: new Map([["meridian.placement", "local:r1"]]) }]
      })
      const watched = yield* change(asked, "watch", "r1", { log })
      assert.match(watched.failure.message, /region restore r1.*pinned to r1: clicks/)
    })
  )

  it.effect("can be watched, which changes nothing, also when it is restored or only drained by then", () =>
    Effect.gen(function* () {
      const asked = yield* cluster
      const log = makeLog()
      const watch = Effect.gen(function* () {
        const before = log.state.configsOf()
        const answer = yield* change(asked, "watch", "r1", { log })
        assert.strictEqual(log.state.configsOf(), before)
        return answer._tag === "Success" ? answer.success : answer.failure.message
      })
      yield* change(asked, "evacuate", "r1", { log })
      assert.deepStrictEqual(yield* watch, {
        drained: ["r1"],
        rest: [{ bucket: "r1", unchecked: ["r2", "r3"], waitMs: 1_260_000, copiesMissing: 0 }]
      })
      yield* change(asked, "restore", "r1", { log })
      assert.deepStrictEqual(yield* watch, { drained: [] })
      yield* change(asked, "drain", "r1", { log })
      assert.deepStrictEqual(yield* watch, { drained: ["r1"] })
    })
  )

  it.effect("is refused, and keeps its clients, if writes would stop", () =>
    Effect.gen(function* () {
      const log = makeLog()
      const refused = yield* change(yield* cluster, "evacuate", "r1", { log, awayBucket: "r2" })
      assert.match(
        refused._tag === "Failure" ? refused.failure.message : "",
        /writes would stop.* do not accept writes now: .*r2/
      )
      assert.strictEqual(log.state.configsOf().size, 0)
    })
  )
})
