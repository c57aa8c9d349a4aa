/**
 * Saves an agent outside the sequencer's region one round trip between regions for each small segment
 * (docs/internals/decisions/0041).
 *
 *     direct      author ── PUT ──▶ bucket ── ack ──▶ author ── command ──▶ sequencer
 *     relayed     author ── segment, then command ──▶ sequencer's agent ── PUT ──▶ bucket ── ack ──▶ sequencer
 *
 * The relayed PUT is the first attempt of an ordinary copy of an ordinary quorum write. That write continues after
 * the command has been sent early, so its other copies, its retries and its reports of missing copies work as usual.
 */
import { Clock, Deferred, Effect, Fiber, Layer, type Scope } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { SegmentCommits } from "#core/log/segment-commits.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { MiB } from "#core/model/byte-units.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { PeerPing } from "#core/peer/api/10003-peer-ping.ts"
import { peerLimits } from "#core/peer/limits.ts"
import { type PeerLink, PeerLinks } from "#core/peer/peer-links.ts"
import { relayPut } from "#core/peer/peer-puts.ts"
import { type ObjectBody } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type SegmentAddress, SegmentStore } from "#core/ports/segment-store.ts"
import { type CommitPath, QuorumLanePath, type ReadyToCommit } from "#core/produce/commit-path.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { bucketToRelay, type MeasuredBucket } from "./relay-choice.ts"
import { relayLimits } from "./limits.ts"
import { type RelayOptions } from "./put-server.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

interface PutRelayOptions extends RelayOptions {
  readonly shard: number
}

export const layer = (options: PutRelayOptions) => Layer.effect(QuorumLanePath, make(options))

interface PutRelay extends PutRelayOptions {
  readonly store: SegmentStore["Service"]
  readonly status: QuorumStatus["Service"]
  readonly state: CommitLog["Service"]["state"]
  readonly directory: PeerDirectory["Service"]
  readonly links: PeerLinks["Service"]
  readonly scope: Scope.Scope
  readonly clock: Clock.Clock
  readonly outcomes: { stored: number; refused: number; failed: number }
  /** The agent that last refused or failed a relayed PUT. */
  avoided: { readonly session: string; readonly untilMs: number } | undefined
}

/** The link to the sequencer's agent, and the bucket that the agent is asked to write to. */
interface Route {
  readonly link: PeerLink
  readonly bucket: MeasuredBucket
}

export const make = Effect.fnUntraced(function* (options: PutRelayOptions) {
  const relay: PutRelay = {
    ...options,
    store: yield* SegmentStore,
    status: yield* QuorumStatus,
    state: (yield* CommitLog).state,
    directory: yield* PeerDirectory,
    links: yield* PeerLinks,
    scope: yield* Effect.scope,
    clock: yield* Clock.Clock,
    outcomes: { stored: 0, refused: 0, failed: 0 },
    avoided: undefined
  }
  yield* observe(relay)
  if (!options.isEnabled) return undefined
  yield* startBackgroundTask({ work: keepConnected(relay), pauseMs: relayLimits.relayPingMs, pausesFirst: true })
  const path: CommitPath = {
    submit: (yield* SegmentCommits).submit,
    write: (address, chunks) => write(relay, address, chunks)
  }
  return path
})

const write = Effect.fnUntraced(function* (relay: PutRelay, address: SegmentAddress, chunks: ObjectBody) {
  const route = bytesOf(chunks) <= relayLimits.relayedSegmentBytesMax ? routeOf(relay) : undefined
  if (route?.link.state === "connected") return yield* writeRelayed(relay, route, address, chunks)
  // Opening a connection takes more round trips than relaying saves, so only later segments use it.
  if (route?.link.state === "down") yield* Effect.forkIn(keepConnected(relay), relay.scope)
  return yield* relay.store.write(address, chunks)
})

const routeOf = (relay: PutRelay): Route | undefined => {
  const { state, avoided, region } = relay
  const { holder } = state
  if (holder === undefined || holder.region === region || !hasFeature(state, "relayedPuts")) return undefined
  if (avoided?.session === holder.session && monotonicMsOf(relay.clock) < avoided.untilMs) return undefined
  const agent = relay.directory.members().find(({ session }) => session === holder.session)
  const bucket = bucketToRelay(relay.bucketSets.get(QUORUM_SET)!, relay.status.buckets(), holder.region)
  return agent === undefined || bucket === undefined ? undefined : { link: relay.links.link(agent, "puts"), bucket }
}

const keepConnected = (relay: PutRelay): Effect.Effect<void> =>
  Effect.suspend(() => {
    const link = routeOf(relay)?.link
    const ping = link?.request(PeerPing, { shard: relay.shard }, { timeoutMs: peerLimits.peerConnectMs })
    return ping === undefined ? Effect.void : Effect.ignore(ping)
  })

/** Returns when the segment has a quorum, or earlier if the relayed copy is all that it lacks. */
const writeRelayed = Effect.fnUntraced(function* (
  relay: PutRelay,
  route: Route,
  address: SegmentAddress,
  chunks: ObjectBody
) {
  const almostDurable = Deferred.makeUnsafe<ReadonlyArray<string>>()
  const relayed = {
    bucket: route.bucket.name,
    put: sendCopy(relay, route, address, chunks),
    onOnlyMissing: (ackedBuckets: ReadonlyArray<string>) =>
      void Deferred.doneUnsafe(almostDurable, Effect.succeed(ackedBuckets))
  }
  // The write outlives this call, and may start further copies after the caller has released the chunks.
  const release = bufferPool.hold(chunks)
  const writing = yield* Effect.forkIn(relay.store.write(address, chunks, { relayed }), relay.scope, {
    startImmediately: true
  })
  writing.addObserver(release)
  const reached = Effect.match(Fiber.join(writing), {
    onSuccess: ({ ackedBuckets }) => ackedBuckets,
    onFailure: () => undefined
  })
  const pendingQuorum = { writer: route.link.agent.session, reached }
  const early = Effect.map(Deferred.await(almostDurable), (ackedBuckets): ReadyToCommit => ({
    ackedBuckets,
    pendingQuorum
  }))
  return yield* Effect.raceFirst(Fiber.join(writing), early)
})

const sendCopy = Effect.fnUntraced(function* (
  relay: PutRelay,
  { link, bucket }: Route,
  address: SegmentAddress,
  chunks: ObjectBody
) {
  // The socket may still need the bytes after the request has timed out, so it gets a copy that is not pooled.
  const segment = Buffer.concat(chunks)
  const put = { key: segmentKey(address), bucket: bucket.name, crc: crc32c(segment), segment }
  const graceMs = relayLimits.relayGraceMs + (relayLimits.relayGraceMsPerMiB * segment.length) / MiB
  relay.status.counters.buckets[bucket.name]!.relayedBytesSent += segment.length
  const outcome = yield* relayPut(link, put, Math.ceil(bucket.putMs + graceMs))
  relay.outcomes[outcome.kind]++
  if (outcome.kind !== "stored") yield* avoid(relay, link.agent, outcome.why)
  return outcome
})

const avoid = (relay: PutRelay, { name, session }: PeerLink["agent"], why: string): Effect.Effect<void> => {
  const nowMs = monotonicMsOf(relay.clock)
  if (relay.avoided?.session === session && nowMs < relay.avoided.untilMs) return Effect.void
  relay.avoided = { session, untilMs: nowMs + relayLimits.relayAvoidMs }
  return logEvent("segment.forwarding_paused", { other: name, forMs: relayLimits.relayAvoidMs, why })
}

const observe = Effect.fnUntraced(function* ({ outcomes }: PutRelay) {
  yield* (yield* Metrics).observe("relayedPuts", () =>
    Object.entries(outcomes).map(([outcome, value]) => ({ value, attributes: { outcome } }))
  )
})
