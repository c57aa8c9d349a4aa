/**
 * A pin guard is a small object which records that a topic may have been pinned to a region. If the backup is older
 * than the region's first pin and the region is down, only the guard shows a recovery that it may miss pinned topics.
 *
 * The key is `meridian-witness/pins/REGION`. Agents of every version leave it alone, because it has the prefix of the
 * restore guards but not their form. No agent deletes it.
 *
 * Invariant: a quorum of buckets has the guard before an agent submits the region's first pin. Later pins and all writes
 * are independent of the guard, so they continue while the other regions' buckets are down.
 */
import { Deferred, Effect, Layer, Schedule, type Scope } from "effect"
import { CommitLog, type CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { newPinOf } from "#core/log/pin-delay.ts"
import { localSetOf, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { countFailureDomains, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { within } from "../quorum/timeouts.ts"
import { withRetries } from "../scrub/bucket-scrub.ts"
import { RESTORE_GUARD_PREFIX } from "../scrub/restore-guard.ts"
import { recoveryLimits } from "./limits.ts"

const PREFIX = `${RESTORE_GUARD_PREFIX}pins/`

interface GuardOptions {
  readonly buckets: ReadonlyArray<Bucket>
  /** Returns the set `quorum` with its current members. */
  readonly bucketSet: () => TopologyBucketSet
  /** A guard gets as much time as a segment. */
  readonly putTimeoutMs: number
}

/** Replaces the commit log with one that writes the guards. */
export const layer = (options: GuardOptions): Layer.Layer<CommitLog, never, CommitLog> =>
  Layer.effect(
    CommitLog,
    Effect.flatMap(CommitLog, (log) => withPinGuards(log, options))
  )

export const withPinGuards = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  options: GuardOptions
): Effect.fn.Return<CommitLog["Service"], never, Scope.Scope> {
  const scope = yield* Effect.scope
  // All pins to a region share one write, which continues if their requests time out. Only a failed write is repeated.
  const writes = new Map<string, Deferred.Deferred<void, CommitLogError>>()
  const ensureGuard = Effect.fnUntraced(function* (region: string): Effect.fn.Return<void, CommitLogError> {
    const known = writes.get(region)
    if (known !== undefined) return yield* Deferred.await(known)
    const outcome = Deferred.makeUnsafe<void, CommitLogError>()
    const write = Effect.gen(function* () {
      writes.set(region, outcome)
      yield* writeGuard(options, region, Deferred.succeed(outcome, undefined))
      if (yield* Deferred.isDone(outcome)) return
      writes.delete(region)
      const cause = new Error(`the first pin to ${region} needs a quorum of buckets`)
      yield* Deferred.fail(outcome, unavailable("definite", cause))
    })
    yield* Effect.forkIn(write, scope, { startImmediately: true })
    return yield* Deferred.await(outcome)
  })
  // Version 0.3.0 pinned topics without a guard, and buckets may have joined since a guard was written.
  for (const set of log.state.usedLocalSets) {
    const schedule = Schedule.spaced(recoveryLimits.pinGuardRetryMs)
    yield* Effect.forkScoped(Effect.retry(ensureGuard(regionOfLocalSet(set)!), schedule))
  }
  return {
    ...log,
    submit: (command) => {
      const region = newPinOf(log.state, command)
      if (region === undefined || log.state.usedLocalSets.has(localSetOf(region))) return log.submit(command)
      return Effect.flatMap(ensureGuard(region), () => log.submit(command))
    }
  }
})

/** Writes the guard to all members. `onQuorum` runs as soon as a quorum has it, so a hanging bucket delays no pin. */
const writeGuard = (
  { buckets, bucketSet, putTimeoutMs }: GuardOptions,
  region: string,
  onQuorum: Effect.Effect<unknown>
): Effect.Effect<void> => {
  const [key, set, holders] = [PREFIX + region, bucketSet(), new Array<Bucket>()]
  const writeTo = Effect.fnUntraced(function* (bucket: Bucket) {
    const put = withRetries(bucket.store.put(key, [Buffer.from("{}\n")]))
    const result = yield* Effect.result(within(bucket, key, "put", putTimeoutMs, put))
    if (result._tag === "Failure" && result.failure.reason !== "AlreadyExists") return
    holders.push(bucket)
    if (countFailureDomains(holders, set.failureDomain) >= set.writes) yield* onQuorum
  })
  const members = buckets.filter(({ name }) => set.buckets.includes(name))
  return Effect.forEach(members, writeTo, { concurrency: "unbounded", discard: true })
}

/** Returns the regions whose guard is in any of the buckets. */
export const readPinGuards = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>
): Effect.fn.Return<ReadonlySet<string>, ObjectStoreError> {
  const list = ({ store }: Bucket) => withRetries(store.list({ prefix: PREFIX, limit: portLimits.listKeysMax }))
  const heads = yield* Effect.forEach(buckets, list, { concurrency: "unbounded" })
  return new Set(heads.flat().map(({ key }) => key.slice(PREFIX.length)))
})
