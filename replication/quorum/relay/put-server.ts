/**
 * Writes copies for agents in other regions, and reports to this agent's sequencer which segments have a quorum.
 *
 * Invariants:
 * - A segment is written only if its bytes match the author's CRC, and only to a quorum member in this region.
 * - A copy counts towards a quorum only after its bucket has acknowledged it.
 * - A PUT beyond the limits is refused at once, and never queued. A hanging PUT counts against the limits until it ends
 *   or is interrupted after `limits.putStuckMs`, even if its author no longer waits for it.
 */
import { Clock, Effect, Fiber, Layer, type Scope } from "effect"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { Budget } from "#core/model/budget.ts"
import { limits } from "#core/model/limits.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { type RelayedPut, RelayedPuts, type PartlyWrittenSegment } from "#core/ports/relayed-puts.ts"
import { type RelayedPutOutcome } from "#core/ports/segment-store.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { parseSegmentKey, segmentKey } from "#core/segment/segment-key.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type BucketSets, hasQuorum } from "#regions/topology/topology.ts"
import { putCopy } from "#replication/quorum/copy-put.ts"
import { QuorumStatus } from "#replication/quorum/quorum.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { relayLimits } from "./limits.ts"

export interface RelayOptions {
  readonly buckets: ReadonlyArray<Bucket>
  readonly bucketSets: BucketSets
  readonly region: string
  /** If false, the agent neither relays PUTs nor accepts them. */
  readonly isEnabled: boolean
}

export const layer = (options: RelayOptions) => Layer.effect(RelayedPuts, make(options))

const openServer = Effect.fnUntraced(function* (options: RelayOptions) {
  return {
    ...options,
    status: yield* QuorumStatus,
    scope: yield* Effect.scope,
    clock: yield* Clock.Clock,
    budget: new Budget(relayLimits.relayedBytesInFlight),
    rate: new TokenBucket(relayLimits.relayedBytesPerSecond),
    /** The acknowledged copies, by object key. */
    stored: new BoundedMap<string, { bucket: string; segmentBytes: number }>(relayLimits.relayedCopiesRemembered),
    listeners: new Array<() => void>()
  }
})

type Server = Effect.Success<ReturnType<typeof openServer>>

export const make = Effect.fnUntraced(function* (
  options: RelayOptions
): Effect.fn.Return<RelayedPuts, never, QuorumStatus | Scope.Scope> {
  const server = yield* openServer(options)
  return {
    put: (put) => Effect.flatten(Effect.uninterruptible(start(server, put))),
    quorumOf: (segment) => quorumOf(server, segment),
    onStored: (listener) => void server.listeners.push(listener)
  }
})

/** Starts the PUT unless it is refused, and returns an effect that waits for the outcome. */
const start = Effect.fnUntraced(function* (
  server: Server,
  put: RelayedPut
): Effect.fn.Return<Effect.Effect<RelayedPutOutcome>> {
  const { budget, rate } = server
  const refuse = (why: string) => Effect.succeed<RelayedPutOutcome>({ kind: "refused", why })
  const bucket = targetOf(server, put)
  if (typeof bucket === "string") return refuse(bucket)
  const nowMs = monotonicMsOf(server.clock)
  const bytes = Math.max(put.segment.length, relayLimits.relayedBytesCharged)
  if (!budget.hasRoomFor(bytes)) return refuse(`relayed PUTs of ${budget.held} bytes are already running`)
  if (rate.waitMs(bytes, nowMs) > 0) return refuse("the rate limit for relayed PUTs is reached")
  rate.take(bytes, nowMs)
  if (crc32c(put.segment) !== put.crc) return refuse("the segment does not match its CRC")
  budget.tryReserve(bytes)
  const fiber = yield* Effect.forkIn(writeCopy(server, bucket, put), server.scope, { startImmediately: true })
  fiber.addObserver(() => budget.release(bytes))
  return Fiber.join(fiber)
})

const targetOf = (server: Server, { key, bucket: name, segment }: RelayedPut): OrProblem<Bucket> => {
  if (!server.isEnabled) return "this agent does not accept relayed PUTs"
  if (segment.length > relayLimits.relayedSegmentBytesMax) return `a segment of ${segment.length} bytes is too large`
  const address = parseSegmentKey(key)
  if (address === undefined) return "the key is not the key of a segment"
  const bucket = server.buckets.find((each) => each.name === name && each.region === server.region)
  if (bucket === undefined || server.bucketSets.get(address.bucketSet)?.buckets.includes(name) !== true) {
    return `the bucket is not a member of ${address.bucketSet} in ${server.region}`
  }
  return server.status.mayPut(name) ? bucket : `bucket ${name} is suspended`
}

const writeCopy = (server: Server, bucket: Bucket, { key, segment }: RelayedPut) => {
  const counters = server.status.counters.buckets[bucket.name]!
  const put = putCopy({ store: bucket.store, key, chunks: [segment], byteLength: segment.length, counters })
  return Effect.match(within(bucket, key, "put", limits.putStuckMs, put), {
    onFailure: ({ message }): RelayedPutOutcome => ({ kind: "failed", why: message }),
    onSuccess: (): RelayedPutOutcome => {
      counters.relayedBytesStored += segment.length
      server.stored.set(key, { bucket: bucket.name, segmentBytes: segment.length })
      for (const listener of server.listeners) listener()
      return { kind: "stored" }
    }
  })
}

const quorumOf = (server: Server, segment: PartlyWrittenSegment): ReadonlyArray<string> | undefined => {
  const set = server.bucketSets.get(segment.bucketSet)
  if (set === undefined) return undefined
  const copy = server.stored.get(segmentKey(segment))
  if (copy?.segmentBytes !== segment.segmentBytes) return undefined
  const acked = new Set([...segment.ackedBuckets, copy.bucket])
  const holders = server.buckets.filter(({ name }) => acked.has(name))
  return hasQuorum(set, holders) ? [...acked] : undefined
}
