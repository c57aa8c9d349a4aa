/**
 * The commit path of the placement `quorum`. It saves an agent outside the sequencer's region one round trip between
 * regions for each small segment (docs/internals/decisions/0002).
 *
 *     direct      author ── PUT ──▶ bucket ── ack ──▶ author ── command ──▶ sequencer
 *     relayed     author ── segment, then command ──▶ sequencer's agent ── PUT ──▶ bucket ── ack ──▶ sequencer
 *
 * The relayed PUT is the first attempt of an ordinary copy of an ordinary quorum write, which continues after the
 * command has been sent early. If the relayed PUT is refused, fails or times out:
 * - The author writes that copy itself (replication/quorum/copy-put.ts), and avoids the agent for `relayAvoidMs`.
 * - The sequencer holds the command until the author reports a quorum (core/log/sequencer/held-commands.ts).
 * - If there is no quorum, the commit and all later outstanding ones fail. The sequencer may know of a copy whose
 *   acknowledgement never reached the author, so the other copies are reported as missing.
 */
import { Clock, Deferred, Effect, Fiber, Layer } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { SegmentCommits } from "#core/log/segment-commits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { bytesOf } from "#core/model/memory/copy-bytes.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { PeerPing } from "#core/peer/api/10003-peer-ping.ts"
import { peerLimits } from "#core/peer/limits.ts"
import { type PeerLink, PeerLinks } from "#core/peer/peer-links.ts"
import { relayPut } from "#core/peer/peer-puts.ts"
import { type ObjectBody } from "#core/ports/object-store.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import {
  ackedBucketsOf,
  domainsOf,
  SegmentStore,
  type SegmentWritten,
  type WriteProgress
} from "#core/ports/segment-store.ts"
import { type CommitPath, forkWrite, QuorumLanePath, type ReadyToCommit } from "#core/produce/commit-path.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type SegmentAddress, segmentKey } from "#core/segment/segment-key.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { Tracing } from "#core/telemetry/tracing.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type BucketStatus, QuorumStatus } from "#replication/quorum/quorum.ts"
import { relayLimits } from "./limits.ts"
import { type RelayOptions } from "./put-server.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

interface PutRelayOptions extends RelayOptions {
  readonly shard: number
}

export const layer = (options: PutRelayOptions) => Layer.effect(QuorumLanePath, make(options))

const openRelay = Effect.fnUntraced(function* (options: PutRelayOptions) {
  return {
    ...options,
    store: yield* SegmentStore,
    commits: yield* SegmentCommits,
    status: yield* QuorumStatus,
    state: (yield* CommitLog).state,
    directory: yield* PeerDirectory,
    links: yield* PeerLinks,
    scope: yield* Effect.scope,
    clock: yield* Clock.Clock,
    outcomes: { stored: 0, refused: 0, failed: 0 },
    /** The agent that last refused or failed a relayed PUT. */
    avoided: undefined as { readonly session: string; readonly untilMs: number } | undefined
  }
})

type PutRelay = Effect.Success<ReturnType<typeof openRelay>>

type KnownBucket = Pick<BucketStatus, "name" | "region" | "writes" | "putMs">
type MeasuredBucket = KnownBucket & { readonly putMs: number }

/** The link to the sequencer's agent, and the bucket that the agent is asked to write to. */
interface Route {
  readonly link: PeerLink
  readonly bucket: MeasuredBucket
}

export const make = Effect.fnUntraced(function* (options: PutRelayOptions) {
  const relay = yield* openRelay(options)
  yield* (yield* Metrics).observe("meridian_forwarded_puts", () =>
    Object.entries(relay.outcomes).map(([outcome, value]) => ({ value, attributes: { outcome } }))
  )
  if (!options.isEnabled) return undefined
  yield* startBackgroundTask({ work: keepConnected(relay), pauseMs: relayLimits.relayPingMs, pausesFirst: true })
  return ((address, chunks) => write(relay, address, chunks)) satisfies CommitPath
})

const write = Effect.fnUntraced(function* (relay: PutRelay, address: SegmentAddress, chunks: ObjectBody) {
  const route = bytesOf(chunks) <= relayLimits.relayedSegmentBytesMax ? routeOf(relay) : undefined
  if (route?.link.state === "connected") return yield* writeRelayed(relay, route, address, chunks)
  // Opening a connection takes more round trips than relaying saves, so only later segments use it.
  if (route?.link.state === "down") yield* Effect.forkIn(keepConnected(relay), relay.scope)
  return withQuorum(relay, yield* relay.store.write(address, chunks))
})

/** All commands of the path share one stream, so that none overtakes an early command. */
const withQuorum = ({ commits }: PutRelay, copies: SegmentWritten): ReadyToCommit => ({
  copies,
  submit: commits.submit
})

const routeOf = (relay: PutRelay): Route | undefined => {
  const { state, avoided, region } = relay
  const { holder } = state
  if (holder === undefined || holder.region === region) return undefined
  if (avoided?.session === holder.session && monotonicMsOf(relay.clock) < avoided.untilMs) return undefined
  const agent = relay.directory.members().find(({ session }) => session === holder.session)
  const bucket = bucketToRelay(relay.bucketSets.get(QUORUM_SET)!, relay.status.buckets(), holder.region)
  return agent === undefined || bucket === undefined ? undefined : { link: relay.links.link(agent, "puts"), bucket }
}

/**
 * Returns the set's bucket in the sequencer's region, if the command could be sent before that bucket's acknowledgement
 * arrives. That is the case if the rest of a quorum usually acknowledges earlier.
 */
export const bucketToRelay = (
  set: Pick<TopologyBucketSet, "buckets" | "writes" | "failureDomain">,
  buckets: ReadonlyArray<KnownBucket>,
  sequencerRegion: string
): MeasuredBucket | undefined => {
  if (set.failureDomain !== "region" || set.writes < 2) return undefined
  const usable = buckets.filter(
    (bucket): bucket is MeasuredBucket =>
      set.buckets.includes(bucket.name) && bucket.writes === "healthy" && bucket.putMs !== undefined
  )
  const target = usable.find(({ region }) => region === sequencerRegion)
  if (target === undefined) return undefined
  const faster = usable.filter(
    ({ region, putMs }) => region !== sequencerRegion && putMs + relayLimits.relaySavingMinMs <= target.putMs
  )
  return new Set(faster.map(({ region }) => region)).size >= set.writes - 1 ? target : undefined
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
  let reportMissing: (() => void) | undefined
  const onProgress = (progress: WriteProgress): void => {
    if (!lacksOnly(progress, route.bucket.name)) return
    reportMissing = progress.reportMissing
    Deferred.doneUnsafe(almostDurable, Effect.succeed(ackedBucketsOf(progress)))
  }
  const relayed = { bucket: route.bucket.name, put: sendCopy(relay, route, address, chunks) }
  const written = relay.store.write(address, chunks, { relayed, observer: { onProgress } })
  const reported = Effect.tapError(written, () => Effect.sync(() => reportMissing?.()))
  const writing = yield* forkWrite(reported, chunks, relay.scope)
  const reached = Effect.match(Fiber.join(writing), {
    onSuccess: ({ ackedBuckets }) => ackedBuckets,
    onFailure: () => undefined
  })
  const early = Effect.map(Deferred.await(almostDurable), (ackedBuckets): ReadyToCommit => ({
    copies: { ackedBuckets },
    submit: (command) => relay.commits.submit(command, { writer: route.link.agent.session, reached }),
    remainingPuts: Effect.map(reached, (quorum) => quorum !== undefined)
  }))
  const complete = Effect.map(Fiber.join(writing), (copies) => withQuorum(relay, copies))
  return yield* Effect.raceFirst(complete, early)
})

/** Returns whether the acknowledged copies and the running copy in this bucket together would be a quorum. */
const lacksOnly = (progress: WriteProgress, name: string): boolean => {
  const copy = progress.copies.find(({ bucket }) => bucket.name === name)
  return copy?.status === "running" && domainsOf(progress, "acknowledged").add(copy.domain).size >= progress.needed
}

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
  const relaying = relayPut(link, put, Math.ceil(bucket.putMs + graceMs))
  const outcome = yield* (yield* Tracing).span({ name: `relay put ${bucket.name}`, kind: "client" }, relaying)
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
