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
import { Effect, Layer, Schedule, type Scope, Semaphore } from "effect"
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
  // The commands of a request that creates many pinned topics share one write for each region.
  const [turns, guarded] = [new Map<string, Semaphore.Semaphore>(), new Set<string>()]
  const ensureGuard = (region: string): Effect.Effect<void, CommitLogError> => {
    const turn = turns.get(region) ?? Semaphore.makeUnsafe(1)
    turns.set(region, turn)
    const refuse = () =>
      Effect.fail(unavailable("definite", new Error(`the first pin to ${region} needs a quorum of buckets`)))
    const write = Effect.gen(function* () {
      if (!guarded.has(region) && !(yield* writeGuard(options, region))) return yield* refuse()
      guarded.add(region)
    })
    return Effect.timeoutOrElse(turn.withPermit(write), { duration: recoveryLimits.pinGuardWaitMs, orElse: refuse })
  }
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

/** Returns whether a quorum has the guard. */
const writeGuard = Effect.fnUntraced(function* (
  { buckets, bucketSet }: GuardOptions,
  region: string
): Effect.fn.Return<boolean> {
  const key = PREFIX + region
  const put = (bucket: Bucket): Effect.Effect<boolean> =>
    Effect.match(
      within(
        bucket,
        key,
        "put",
        recoveryLimits.pinGuardPutMs,
        withRetries(bucket.store.put(key, [Buffer.from("{}\n")]))
      ),
      { onSuccess: () => true, onFailure: ({ reason }) => reason === "AlreadyExists" }
    )
  const set = bucketSet()
  const members = buckets.filter(({ name }) => set.buckets.includes(name))
  const holders = yield* Effect.filter(members, put, { concurrency: "unbounded" })
  return countFailureDomains(holders, set.failureDomain) >= set.writes
})

/** Returns the regions whose guard is in any of the buckets. */
export const readPinGuards = Effect.fnUntraced(function* (
  buckets: ReadonlyArray<Bucket>
): Effect.fn.Return<ReadonlySet<string>, ObjectStoreError> {
  const list = ({ store }: Bucket) => withRetries(store.list({ prefix: PREFIX, limit: portLimits.listKeysMax }))
  const heads = yield* Effect.forEach(buckets, list, { concurrency: "unbounded" })
  return new Set(heads.flat().map(({ key }) => key.slice(PREFIX.length)))
})
