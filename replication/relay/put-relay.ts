/**
 * Saves an agent outside the sequencer's region one round trip between regions for each small segment
 * (docs/internals/decisions/0041).
 *
 *     direct      author ── PUT ──▶ bucket ── ack ──▶ author ── command ──▶ sequencer
 *     forwarded   author ── segment, then command ──▶ sequencer's agent ── PUT ──▶ bucket ── ack ──▶ sequencer
 *
 * The forwarded PUT is the first attempt of an ordinary copy of an ordinary quorum write. That write continues after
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
import { forwardPut } from "#core/peer/peer-puts.ts"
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
import { bucketToForward, type MeasuredBucket } from "./relay-choice.ts"
import { forwardingLimits } from "./limits.ts"
import { type ForwardingOptions } from "./put-server.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

interface ForwarderOptions extends ForwardingOptions {
  readonly shard: number
}

export const layer = (options: ForwarderOptions) => Layer.effect(QuorumLanePath, make(options))

interface Forwarder extends ForwarderOptions {
  readonly store: SegmentStore["Service"]
  readonly status: QuorumStatus["Service"]
  readonly state: CommitLog["Service"]["state"]
  readonly directory: PeerDirectory["Service"]
  readonly links: PeerLinks["Service"]
  readonly scope: Scope.Scope
  readonly clock: Clock.Clock
  readonly outcomes: { stored: number; refused: number; failed: number }
  /** The agent that last refused or failed a forwarded PUT. */
  avoided: { readonly session: string; readonly untilMs: number } | undefined
}

/** The link to the sequencer's agent, and the bucket that the agent is asked to write to. */
interface Route {
  readonly link: PeerLink
  readonly bucket: MeasuredBucket
}

export const make = Effect.fnUntraced(function* (options: ForwarderOptions) {
  const forwarder: Forwarder = {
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
  yield* observe(forwarder)
  if (!options.isEnabled) return undefined
  yield* Effect.forkScoped(Effect.forever(Effect.delay(keepConnected(forwarder), forwardingLimits.forwardingPingMs)))
  const path: CommitPath = {
    submit: (yield* SegmentCommits).submit,
    write: (address, chunks) => write(forwarder, address, chunks)
  }
  return path
})

const write = Effect.fnUntraced(function* (forwarder: Forwarder, address: SegmentAddress, chunks: ObjectBody) {
  const route = bytesOf(chunks) <= forwardingLimits.forwardedSegmentBytesMax ? routeOf(forwarder) : undefined
  if (route?.link.state === "connected") return yield* writeForwarded(forwarder, route, address, chunks)
  // Opening a connection takes more round trips than forwarding saves, so only later segments use it.
  if (route?.link.state === "down") yield* Effect.forkIn(keepConnected(forwarder), forwarder.scope)
  return yield* forwarder.store.write(address, chunks)
})

const routeOf = (forwarder: Forwarder): Route | undefined => {
  const { state, avoided, region } = forwarder
  const { holder } = state
  if (holder === undefined || holder.region === region || !hasFeature(state, "forwardedPuts")) return undefined
  if (avoided?.session === holder.session && monotonicMsOf(forwarder.clock) < avoided.untilMs) return undefined
  const agent = forwarder.directory.members().find(({ session }) => session === holder.session)
  const bucket = bucketToForward(forwarder.bucketSets.get(QUORUM_SET)!, forwarder.status.buckets(), holder.region)
  return agent === undefined || bucket === undefined ? undefined : { link: forwarder.links.link(agent, "puts"), bucket }
}

const keepConnected = (forwarder: Forwarder): Effect.Effect<void> =>
  Effect.suspend(() => {
    const link = routeOf(forwarder)?.link
    const ping = link?.request(PeerPing, { shard: forwarder.shard }, { timeoutMs: peerLimits.peerConnectMs })
    return ping === undefined ? Effect.void : Effect.ignore(ping)
  })

/** Returns when the segment has a quorum, or earlier if the forwarded copy is all that it lacks. */
const writeForwarded = Effect.fnUntraced(function* (
  forwarder: Forwarder,
  route: Route,
  address: SegmentAddress,
  chunks: ObjectBody
) {
  const almostDurable = Deferred.makeUnsafe<ReadonlyArray<string>>()
  const forwarded = {
    bucket: route.bucket.name,
    put: sendCopy(forwarder, route, address, chunks),
    onOnlyMissing: (ackedBuckets: ReadonlyArray<string>) =>
      void Deferred.doneUnsafe(almostDurable, Effect.succeed(ackedBuckets))
  }
  // The write outlives this call, and may start further copies after the caller has released the chunks.
  const release = bufferPool.hold(chunks)
  const writing = yield* Effect.forkIn(forwarder.store.write(address, chunks, { forwarded }), forwarder.scope, {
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
  forwarder: Forwarder,
  { link, bucket }: Route,
  address: SegmentAddress,
  chunks: ObjectBody
) {
  // The socket may still need the bytes after the request has timed out, so it gets a copy that is not leased.
  const segment = Buffer.concat(chunks)
  const put = { key: segmentKey(address), bucket: bucket.name, crc: crc32c(segment), segment }
  const graceMs = forwardingLimits.forwardingGraceMs + (forwardingLimits.forwardingGraceMsPerMiB * segment.length) / MiB
  forwarder.status.counters.buckets[bucket.name]!.forwardedBytesSent += segment.length
  const outcome = yield* forwardPut(link, put, Math.ceil(bucket.putMs + graceMs))
  forwarder.outcomes[outcome.kind]++
  if (outcome.kind !== "stored") yield* avoid(forwarder, link.agent, outcome.why)
  return outcome
})

const avoid = (forwarder: Forwarder, { name, session }: PeerLink["agent"], why: string): Effect.Effect<void> => {
  const nowMs = monotonicMsOf(forwarder.clock)
  if (forwarder.avoided?.session === session && nowMs < forwarder.avoided.untilMs) return Effect.void
  forwarder.avoided = { session, untilMs: nowMs + forwardingLimits.forwardingAvoidMs }
  return logEvent("segment.forwarding_paused", { other: name, forMs: forwardingLimits.forwardingAvoidMs, why })
}

const observe = Effect.fnUntraced(function* ({ outcomes }: Forwarder) {
  yield* (yield* Metrics).observe("forwardedPuts", () =>
    Object.entries(outcomes).map(([outcome, value]) => ({ value, attributes: { outcome } }))
  )
})
