/**
 * Ensures that an agent uses only the buckets of its own cluster, for as long as it runs (bucket-identity.ts).
 *
 * Another cluster's bucket, or an empty directory in place of one that had segments, responds like any other bucket. An
 * agent that used such a bucket would report that it is ready, and then lose records or fail to find them. So the agent
 * writes nothing to a bucket before it has read or created the bucket's identity, and reads nothing from a refused
 * bucket.
 *
 * Invariants:
 * - Every health probe reads the identity. The agent stops using a bucket that was replaced. When the right bucket is
 *   back, the agent uses it again without a restart.
 * - Copies that were acknowledged before a replacement was noticed may be in the wrong bucket. So every replacement is
 *   recorded in the database, and the scrub then checks the whole bucket (replication/copies/scrub/background-scrub.ts). When
 *   the agent claims an empty bucket, it records the replacement before it writes the identity.
 */
import { Effect, type Scope } from "effect"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { Entropy } from "#core/ports/entropy.ts"
import {
  type Bucket,
  definiteError,
  type ObjectStore,
  type ObjectStoreCounters,
  type ObjectStoreError
} from "#core/ports/object-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type ExchangedAtMs, type Incarnation, type IncarnationOf, exchangedName } from "./incarnation.ts"
import {
  CLUSTER_KEY,
  type BucketClaim,
  hasClusterIdentity,
  clusterOf,
  inspectBucket,
  putIdentity,
  readIdentity,
  claimOf,
  claimOfIdentity
} from "./bucket-identity.ts"
import { checkedStore } from "./checked-store.ts"
import { bucketLimits } from "./limits.ts"

export interface OpenedBucket {
  readonly bucket: Bucket
  readonly counters: ObjectStoreCounters
  readonly isOpen: () => boolean
}

export interface OwnedBucket extends OpenedBucket {
  /** Returns the reason why the bucket must not be used although it responds, or undefined. */
  readonly refusedWhy: () => string | undefined
  /**
   * Reads the identity, and fails if the bucket does not respond or must not be used. In-memory buckets have no probe.
   */
  readonly probe?: Effect.Effect<void, ObjectStoreError>
}

interface Guard {
  /** The bucket with its unguarded store. */
  readonly bucket: Bucket
  readonly owned: OwnedBucket
  state: "unknown" | "refused" | "ours"
  why: string
  /** The last incarnation that was seen with this cluster's identity. */
  incarnation: Incarnation | undefined
  /** Whether the bucket was replaced, and the replacement is not recorded in the database yet. */
  isExchanged: boolean
  /** The time of the last replacement that this agent has recorded, or 0. */
  exchangedAtMs: number
}

export interface Ownership {
  readonly buckets: ReadonlyArray<OwnedBucket>
  readonly incarnationOf: IncarnationOf
  readonly exchangedAtMs: ExchangedAtMs
  /** Reads the identity again, and returns whether it is this cluster's. */
  readonly isOurs: (bucket: Bucket) => Effect.Effect<boolean>
  /** Checks all buckets once, and then keeps checking in the background until the scope closes. */
  readonly keep: Effect.Effect<void, never, FollowedLog | Entropy | Scope.Scope>
}

const IN_MEMORY: Incarnation = { id: "", emptySinceMs: 0 }

/**
 * `isShared` tells whether other agents see the same bucket. An in-memory bucket is not shared, and has no identity.
 */
export const make = (
  opened: ReadonlyArray<OpenedBucket>,
  isShared: (bucket: string) => boolean = () => true
): Ownership => {
  const checker: Checker = { clusterId: undefined, guards: [] }
  const guards = opened.map((bucket) => makeGuard(checker, bucket, isShared(bucket.bucket.name)))
  checker.guards = guards.filter(({ bucket }) => isShared(bucket.name))
  const guardOf = (name: string) => guards.find(({ bucket }) => bucket.name === name)
  return {
    buckets: guards.map(({ owned }) => owned),
    incarnationOf: (name) => (guardOf(name)?.state === "ours" ? guardOf(name)!.incarnation : undefined),
    exchangedAtMs: (name) => (guardOf(name)?.isExchanged === true ? Infinity : (guardOf(name)?.exchangedAtMs ?? 0)),
    isOurs: ({ name, store }) =>
      Effect.suspend(() => {
        if (!isShared(name)) return Effect.succeed(true)
        return checker.clusterId === undefined ? Effect.succeed(false) : hasClusterIdentity(store, checker.clusterId)
      }),
    keep: Effect.gen(function* () {
      yield* Effect.timeoutOption(checkAll(checker), bucketLimits.bucketOpenWaitMs)
      yield* startChecking(checker)
    })
  }
}

interface Checker {
  clusterId: string | undefined
  guards: ReadonlyArray<Guard>
}

const makeGuard = (checker: Checker, opened: OpenedBucket, isShared: boolean): Guard => {
  const { bucket } = opened
  const { store } = bucket
  // While the identity is unknown, reads are allowed but writes are not.
  const storeFor = (operation: ObjectStoreError["operation"]): OrProblem<ObjectStore> => {
    const isWrite = operation === "put" || operation === "delete"
    return guard.state === "ours" || (guard.state === "unknown" && !isWrite) ? store : guard.why
  }
  const guard: Guard = {
    bucket,
    owned: {
      ...opened,
      bucket: { ...bucket, store: checkedStore(store.bucket, () => store.interruptFrees, storeFor) },
      isOpen: () => opened.isOpen() && guard.state === "ours",
      refusedWhy: () => (guard.state === "refused" ? guard.why : undefined),
      ...(isShared ? { probe: Effect.suspend(() => probe(checker, guard)) } : {})
    },
    state: isShared ? "unknown" : "ours",
    why: "it is not known yet whether it belongs to this cluster",
    incarnation: isShared ? undefined : IN_MEMORY,
    isExchanged: false,
    exchangedAtMs: 0
  }
  return guard
}

/**
 * If the bucket does not respond, `guard.state` does not change. The bucket's circuit breaker handles the missing
 * response.
 */
const probe = Effect.fnUntraced(function* (
  { clusterId }: Checker,
  guard: Guard
): Effect.fn.Return<void, ObjectStoreError> {
  const { store } = guard.bucket
  const { incarnation } = guard
  const known = clusterId === undefined || incarnation === undefined ? undefined : { clusterId, ...incarnation }
  const identity = yield* readIdentity(store, known)
  if (clusterId !== undefined) {
    if (identity !== undefined) yield* decide(guard, claimOfIdentity(identity, clusterId))
    // Ignore a read that started before the bucket got its identity.
    else if (guard.state === "ours" && guard.incarnation?.id === incarnation?.id) yield* lost(guard)
  }
  if (guard.state === "ours") return
  return yield* definiteError("Unavailable", { operation: "get", bucket: store.bucket, key: CLUSTER_KEY }, guard.why)
})

/** Records the bucket replacements that health probes have found, and checks unusable buckets again. */
const startChecking = (checker: Checker): Effect.Effect<void, never, FollowedLog | Entropy | Scope.Scope> => {
  const backoff = { firstMs: bucketLimits.bucketReopenMs, maxMs: bucketLimits.bucketReopenMsMax }
  let checks = 1
  const check = Effect.gen(function* () {
    yield* Effect.forEach(checker.guards, (guard) => (guard.isExchanged ? noteExchange(guard) : Effect.void))
    const isAllOurs = checker.guards.every(({ state }) => state === "ours")
    checks = isAllOurs ? 1 : checks + 1
    if (!isAllOurs) yield* checkAll(checker)
  })
  return startBackgroundTask({ work: check, pauseMs: () => pauseAfter(checks, backoff), pausesFirst: true })
}

/**
 * Checks all buckets together, because whether a bucket without an identity may be claimed depends on the other
 * buckets.
 */
const checkAll = Effect.fnUntraced(function* (checker: Checker): Effect.fn.Return<void, never, FollowedLog | Entropy> {
  const { store, tail } = yield* FollowedLog
  const { clusterId } = tail.state
  if (clusterId === undefined) return
  checker.clusterId = clusterId
  const { guards } = checker
  const idsBefore = guards.map(({ incarnation }) => incarnation?.id)
  const contents = yield* Effect.forEach(guards, ({ bucket }) => inspectBucket(bucket.store), {
    concurrency: "unbounded"
  })
  const cluster = yield* Effect.result(clusterOf({ store, state: tail.state }, clusterId, contents))
  // The decision needs the database, which has failed. The next check tries again.
  if (cluster._tag === "Failure") return
  for (const [number, guard] of guards.entries()) {
    // A probe has found a newer identity in the meantime.
    if (guard.incarnation?.id !== idsBefore[number]) continue
    const claim = claimOf(number, contents, cluster.success)
    if (claim.kind === "take") yield* take(guard, clusterId, claim.isSuspicious)
    else yield* decide(guard, claim)
  }
})

const decide = Effect.fnUntraced(function* (
  guard: Guard,
  claim: Exclude<BucketClaim, { kind: "take" }>
): Effect.fn.Return<void> {
  const { name } = guard.bucket
  switch (claim.kind) {
    case "ours": {
      const { incarnation } = claim
      if (guard.state === "refused") yield* logEvent("bucket.accepted", { bucket: name })
      if (guard.incarnation !== undefined && guard.incarnation.id !== incarnation.id) {
        guard.isExchanged = true
        yield* logEvent("bucket.replaced", { bucket: name })
      }
      guard.state = "ours"
      guard.incarnation = incarnation
      return
    }
    case "wait":
      // If the bucket was already accepted, its state stays unchanged until a health probe can read its identity.
      if (guard.state === "unknown") guard.why = claim.why
      return
    case "refuse": {
      const isNew = guard.state !== "refused" || guard.why !== claim.why
      if (guard.incarnation !== undefined && guard.state !== "refused") guard.isExchanged = true
      guard.state = "refused"
      guard.why = claim.why
      if (isNew) yield* logEvent("bucket.rejected", { bucket: name, why: claim.why })
    }
  }
})

/** A bucket without its identity may have lost everything, so nothing is written to it until it is claimed again. */
const lost = (guard: Guard): Effect.Effect<void> => {
  guard.state = "unknown"
  guard.why = "its identity is missing: it was emptied or replaced"
  guard.isExchanged = true
  return logEvent("bucket.identity_lost", { bucket: guard.bucket.name })
}

const take = Effect.fnUntraced(function* (guard: Guard, clusterId: string, isSuspicious: boolean) {
  const { name, store } = guard.bucket
  const { logClock } = yield* FollowedLog
  // The bucket may lack segments if the log refers to any, or if the bucket had an identity before. Any objects that it
  // has now may have been written after it was emptied.
  const isLacking = isSuspicious || guard.incarnation !== undefined
  if (isLacking) {
    guard.isExchanged = true
    yield* noteExchange(guard)
    if (guard.isExchanged) return
  }
  const incarnation = { id: (yield* Entropy).uuid(), emptySinceMs: isLacking ? Math.max(1, logClock.nowMs()) : 0 }
  const taken = yield* Effect.result(putIdentity(store, { clusterId, ...incarnation }))
  // Despite the error, the bucket may have an identity now: from another agent of this or another cluster, or from this
  // PUT. The next check will find it.
  if (taken._tag === "Failure") {
    const { reason, cause } = taken.failure
    if (guard.state === "unknown" && reason !== "AlreadyExists") {
      guard.why = `it cannot be given this cluster's identity: ${causeText(cause)}`
    }
    return
  }
  guard.state = "ours"
  guard.incarnation = incarnation
  if (isSuspicious) yield* logEvent("bucket.adopted_empty", { bucket: name })
})

/** Records the bucket's replacement in the database. If the database does not respond, the next check tries again. */
const noteExchange = Effect.fnUntraced(function* (guard: Guard): Effect.fn.Return<void, never, FollowedLog> {
  const { store, logClock } = yield* FollowedLog
  const note = { name: exchangedName(guard.bucket.name), value: Math.max(1, logClock.nowMs()) }
  if (yield* Effect.isFailure(store.noteProgress(note))) return
  guard.isExchanged = false
  guard.exchangedAtMs = note.value
})
