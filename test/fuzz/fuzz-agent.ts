/**
 * Starts a real agent in this process for fuzz tests. It has every layer of the product, except that the stores are in
 * memory and the caller provides the network. Tests can inspect its log events, counters, budgets and log state.
 *
 * Ids are generated from a seed, so that a run can be reproduced.
 */
import { Context, Effect, Layer, References, type Scope } from "effect"
import { make as makeMemoryMetadata } from "#backends/metadata/memory.ts"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { Agent } from "#core/agent/agent.ts"
import { parseSettings } from "#core/config/settings.ts"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { assert } from "#core/model/assert.ts"
import { uuidFromRandom } from "#core/model/uuid.ts"
import { PeerSecurity } from "#core/peer/peer-security.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { type Network } from "#core/ports/network.ts"
import { type Counters, HISTOGRAMS, type Histograms, makeCounters, Metrics } from "#core/telemetry/metrics.ts"
import { withLimits } from "../support/limits.ts"
import { onLog } from "../support/log-collector.ts"
import { FuzzRandom } from "./fuzz-random.ts"
import { ROLES } from "#core/model/agent-profile.ts"
import { dataPlaneLayer } from "../../bin/agent/composition.ts"
import { NO_REPAIR, surroundingsOf } from "../support/agent-parts.ts"
import { type Observation } from "#core/telemetry/metrics/metric-spec.ts"

export interface FuzzTopic {
  readonly name: string
  readonly partitions: number
  readonly configs: Readonly<Record<string, string>>
}

export interface FuzzAgent {
  readonly port: number
  readonly log: CommitLog["Service"]
  readonly counters: Counters
  readonly connectionCount: () => number
  readonly requestBytesHeld: () => number
  readonly fetchBytesHeld: () => number
  /** The reasons for which the agent closed connections, by peer. The test deletes the entries that it has checked. */
  readonly closings: Map<string, Array<string>>
  /** All unexpected log events above debug level, such as errors. */
  readonly events: Array<string>
}

/** Valid requests cause these warnings. For example, share fetches without acknowledgements reach the delivery limit. */
const OF_VALID_CHANGE = /^(user\.other_credential_unchanged|share\.records_discarded)$/

const PLACE = { region: "here", zone: "here-a" }
const BUCKET = "bucket"

/** The limits are small, so that every run reaches each of them. */
const SETTINGS = {
  "flush.interval.ms": 0,
  "cache.bytes": 4 * 1_048_576,
  "membership.ttl.ms": 60_000,
  "log.poll.interval.ms": 1_000,
  "auto.create.topics.enable": false,
  "segment.bytes": 1_048_576,
  "request.bytes.in.flight": 8 * 1_048_576,
  "socket.request.max.bytes": 262_144,
  "group.initial.rebalance.delay.ms": 0,
  "fetch.max.bytes": 65_536,
  "fetch.bytes.in.flight": 1_048_576
}

export const startFuzzAgent = Effect.fnUntraced(function* (options: {
  readonly random: FuzzRandom
  readonly network: Layer.Layer<Network>
  readonly topics: ReadonlyArray<FuzzTopic>
  readonly settings?: Readonly<Record<string, unknown>>
}): Effect.fn.Return<FuzzAgent, unknown, Scope.Scope> {
  // A busy machine can stall this process for seconds, after which the coordinator would resign and log a warning.
  yield* withLimits({ groupCoordinatorDoubtMs: SETTINGS["membership.ttl.ms"] })
  const parsed = parseSettings({ ...SETTINGS, ...options.settings })
  assert(parsed.ok, "the test's settings are valid")
  const { settings } = parsed
  // The agent gets a separate generator, because the number of ids that it draws depends on timing.
  const ids = new FuzzRandom(options.random.next())
  const closings = new Map<string, Array<string>>()
  const events: Array<string> = []
  const observed = new Map<string, () => Iterable<Observation>>()
  const counters = makeCounters()
  const bucket = { name: BUCKET, ...PLACE, store: makeMemoryBucket({ bucket: BUCKET }) }
  const bucketSets = new Map([
    ["quorum", { name: "quorum", buckets: [BUCKET], writes: 1, failureDomain: "region" as const }]
  ])
  const outside = Layer.mergeAll(
    Layer.succeed(MetadataStore, yield* makeMemoryMetadata),
    Layer.succeed(Entropy, Entropy.of({ uuid: () => uuidFromRandom(ids.bytes(16)) })),
    // With one bucket, requests can add users and ACLs only if a peer secret protects the archive.
    Layer.succeed(PeerSecurity, { mode: "offer", secrets: () => ["s".repeat(32)] }),
    options.network,
    tcpConnector.layer,
    Layer.succeed(Metrics, metricsOf(counters, observed))
  )
  const host = "127.0.0.1"
  const regions = [{ name: PLACE.region, zones: [] }]
  const whole = dataPlaneLayer({
    ...surroundingsOf({ cluster: "fuzz", regions, bucketSets, settings }, [bucket]),
    agent: { name: "agent", ...PLACE, peerHost: host, peerPort: 0 },
    roles: ROLES,
    host,
    peerHost: host,
    listeners: [
      { name: "local", port: 0, clientsOf: PLACE.region, protocol: "PLAINTEXT", advertised: { host, port: 9092 } }
    ],
    overrides: { repair: NO_REPAIR },
    hasBackgroundWork: false
  }).pipe(
    Layer.provideMerge(outside),
    Layer.provideMerge(capturingLogger(closings, events)),
    // Only a host's first closed connection is logged as a warning. The others are logged at debug level.
    Layer.provideMerge(Layer.succeed(References.MinimumLogLevel, "Debug"))
  )
  const context = yield* Layer.build(whole)
  const commitLog = Context.get(context, CommitLog)
  for (const { name, partitions, configs } of options.topics) {
    const topicId = uuidFromRandom(options.random.bytes(16))
    yield* commitLog.submit({ kind: "create-topic", topicId, name, partitions, configs: Object.entries(configs) })
  }
  const agent = Context.get(context, Agent)
  const valueOf = (name: string) => () => [...(observed.get(name)?.() ?? [])][0]?.value ?? Number.NaN
  return {
    port: agent.port,
    log: commitLog,
    counters,
    connectionCount: agent.connectionCount,
    requestBytesHeld: valueOf("meridian_request_bytes_in_flight"),
    fetchBytesHeld: valueOf("meridian_fetch_bytes_in_flight"),
    closings,
    events
  }
})

/** The events that the first agent of a new cluster logs. */
const STARTUP = new Set(["sequencer.elected", "log.format_raised"])
/** The archive logs these events in the background, and when the agent stops. */
const OF_ARCHIVE = /^archive\.(resumed|base_written|closed|rows_rescued)$/
/** The agent logs these events when it refuses a random transactional request or a fetch from an internal topic. */
const REFUSED = /^(transaction\.\w+|fetch\.internal_topic_refused)$/

const capturingLogger = (closings: Map<string, Array<string>>, events: Array<string>) =>
  onLog(({ level, event, fields, cause }) => {
    if (event === "connection.closed") {
      const { peer, reason } = fields as { readonly peer: string; readonly reason: string }
      const reasons = closings.get(peer)
      if (reasons === undefined) closings.set(peer, [reason])
      else reasons.push(reason)
    } else if (
      !STARTUP.has(event) &&
      !OF_ARCHIVE.test(event) &&
      fields["audit"] !== true &&
      !OF_VALID_CHANGE.test(event) &&
      !REFUSED.test(event) &&
      level !== "Debug" &&
      level !== "Trace"
    ) {
      const shown = JSON.stringify(fields, shownValue)
      events.push(`${level} ${event} ${shown} ${cause.reasons.length > 0 ? String(cause) : ""}`)
    }
  })

const shownValue = (_key: string, value: unknown): unknown => (value instanceof Error ? value.stack : value)

const metricsOf = (counters: Counters, observed: Map<string, () => Iterable<Observation>>): Metrics["Service"] =>
  Metrics.of({
    counters,
    record: Object.fromEntries(Object.keys(HISTOGRAMS).map((name) => [name, () => {}])) as unknown as Histograms,
    observe: (name, read) => Effect.sync(() => void observed.set(name, read))
  })
