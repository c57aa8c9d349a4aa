/**
 * The bucket identity is a small object that says which cluster a bucket belongs to, and which bucket it is:
 *
 *     meridian-cluster   {"clusterId":"…","incarnation":"…","emptySinceMs":0}
 *
 * The incarnation is a unique id that is generated together with the object, so a bucket that was replaced under the
 * same name has a different incarnation. An agent claims a bucket by writing this object. If the log already referred
 * to segments at that moment, `emptySinceMs` is the log's time of the claim. It is 0 if the bucket could not be missing
 * any segment. Older versions wrote only the cluster id.
 *
 * Invariants:
 * - The object has the same key in every cluster, and is written with put-if-absent. If two new clusters use one
 *   bucket, one of them wins. The other cluster finds out when its PUT fails, or at its next check.
 * - A bucket with segments but no identity belongs to this cluster only if the metadata log lists segments that are as
 *   old as the bucket's first segment. Otherwise the log is new and the bucket belongs to another cluster, so the
 *   bucket is refused.
 * - Any other bucket without an identity is claimed in two cases. In the first, the log refers to no segments, so the
 *   bucket cannot be missing any. In the second, another bucket has this cluster's identity. The bucket without an
 *   identity is then new or was emptied, and the segments are copied to it.
 * - If the log refers to segments and no bucket has an identity, all buckets were lost or replaced. They are refused
 *   and nothing is written, so that every agent reaches the same conclusion.
 */
import { Effect } from "effect"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { assert } from "#core/model/assert.ts"
import { isObject, parseJson } from "#core/model/json.ts"
import { limits } from "#core/model/limits.ts"
import { isUuid } from "#core/model/uuid.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { definiteError, type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { parseSegmentKey, SEGMENTS_PREFIX } from "#core/segment/segment-key.ts"
import { within } from "#replication/quorum/timeouts.ts"
import { readFirstPeriodMs } from "#replication/garbage-collection/garbage-lists.ts"
import { type Incarnation } from "./incarnation.ts"

/** This key cannot collide with a segment's key, or with a directory in one. */
export const CLUSTER_KEY = "meridian-cluster"
const IDENTITY_BYTES_MAX = 1_024

interface BucketIdentity extends Incarnation {
  readonly clusterId: string
}

export type Inspection =
  | ({ readonly kind: "marked" } & BucketIdentity)
  /** The bucket has no identity. `segment` is its first segment key, or undefined if it has no segments. */
  | { readonly kind: "unmarked"; readonly segment: string | undefined }
  | { readonly kind: "unknown"; readonly why: string }

export type BucketClaim =
  | { readonly kind: "ours"; readonly incarnation: Incarnation }
  /**
   * The agent may write the identity. `isSuspicious` means that the log refers to segments, so the bucket should
   * already have had an identity.
   */
  | { readonly kind: "take"; readonly isSuspicious: boolean }
  | { readonly kind: "wait"; readonly why: string }
  | { readonly kind: "refuse"; readonly why: string }

interface Cluster {
  readonly clusterId: string
  /** Whether the log refers to any segments. */
  readonly hasSegments: boolean
  /** Whether the metadata log lists a segment that is about as old as the segment with this key, or older. */
  readonly isAsOld: (segment: string) => boolean
}

/** Decides what to do with the bucket at index `number` [pure]. */
export const claimOf = (number: number, inspections: ReadonlyArray<Inspection>, cluster: Cluster): BucketClaim => {
  const inspection = inspections[number]
  assert(inspection !== undefined, "each bucket was inspected")
  if (inspection.kind === "unknown") return { kind: "wait", why: inspection.why }
  if (inspection.kind === "marked") return claimOfIdentity(inspection, cluster.clusterId)
  const { segment } = inspection
  if (segment !== undefined && !cluster.isAsOld(segment)) {
    const why =
      "it has segments that are older than any that the log in the database knows: restore the database that they " +
      "belong to, or give the new cluster empty buckets"
    return { kind: "refuse", why: `${why}. ${identityFix(cluster)}` }
  }
  if (!cluster.hasSegments) return { kind: "take", isSuspicious: false }
  if (inspections.some((other) => other.kind === "marked" && other.clusterId === cluster.clusterId)) {
    return { kind: "take", isSuspicious: true }
  }
  if (inspections.some((other) => other.kind === "unknown")) {
    return { kind: "wait", why: "it has no identity, and no other bucket has been identified as this cluster's yet" }
  }
  const lacks = segment === undefined ? "it is empty" : "it has no identity"
  const why =
    `${lacks}, and no other bucket is this cluster's either, but the log in the database refers to segments: bring the buckets ` +
    "back, or start with an empty database"
  return { kind: "refuse", why: segment === undefined ? why : `${why}. ${identityFix(cluster)}` }
}

const identityFix = ({ clusterId }: Cluster): string =>
  `If it is the right bucket and has lost only its identity, put an object ${CLUSTER_KEY} with {"clusterId":"${clusterId}"} into it`

/** Decides about a bucket that has an identity. The other buckets do not matter in that case [pure]. */
export const claimOfIdentity = (
  identity: BucketIdentity,
  clusterId: string
): Extract<BucketClaim, { kind: "ours" | "refuse" }> => {
  if (identity.clusterId === clusterId) return { kind: "ours", incarnation: identity }
  const why =
    `it belongs to cluster ${identity.clusterId}, this database to cluster ${clusterId}: ` +
    "use the database and the buckets of one cluster, or give each cluster buckets of its own. " +
    "If the bucket's database is lost, run `meridian metadata rebuild --config FILE`"
  return { kind: "refuse", why }
}

/**
 * Gathers the facts that `claimOf` needs. If a bucket without an identity has segments, the function looks up the
 * oldest segment that the log knows in the same bucket set.
 */
export const clusterOf = Effect.fnUntraced(function* (
  { store, state }: { readonly store: MetadataStore["Service"]; readonly state: MutableLogState },
  clusterId: string,
  inspections: ReadonlyArray<Inspection>
): Effect.fn.Return<Cluster, MetadataError> {
  const firstMs = new Map<string, number>()
  for (const inspection of inspections) {
    const address = inspection.kind === "unmarked" ? parseSegmentKey(inspection.segment ?? "") : undefined
    if (address === undefined || firstMs.has(address.bucketSet)) continue
    // The log state is read before the segment lists, because segments move from the log state to the lists.
    const { segments } = yield* listResidentSegments(state)
    const listedMs = yield* readFirstPeriodMs({ store, shard: state.shard }, [address.bucketSet])
    const residents = segments.values().filter(({ bucketSet }) => bucketSet === address.bucketSet)
    const oldestMs = residents.reduce((ms, { createdAtMs }) => Math.min(ms, createdAtMs), listedMs)
    firstMs.set(address.bucketSet, oldestMs)
  }
  return {
    clusterId,
    hasSegments: hasSegments(state),
    isAsOld: (segment) => {
      const address = parseSegmentKey(segment)
      // The comparison has a margin, because segments that were never committed may be older than the log's oldest
      // segment. An object whose key is not a segment key is no reason to refuse the bucket.
      return address === undefined || address.createdAtMs >= firstMs.get(address.bucketSet)! - limits.orphanHorizonMs
    }
  }
})

/** Whether the log refers to any segment, which it does if any stored partition has records. */
const hasSegments = (state: MutableLogState): boolean =>
  state.storedTopics().some(({ partitions }) => partitions.some((each) => each.highWatermark > each.logStartOffset))

/** Reads a bucket's identity. If it has none, checks whether it has segments. */
export const inspectBucket = Effect.fnUntraced(function* (store: ObjectStore): Effect.fn.Return<Inspection> {
  const identity = yield* Effect.result(withTimeout(readIdentity(store), "get", store))
  if (identity._tag === "Failure") return { kind: "unknown", why: identity.failure.message }
  if (identity.success !== undefined) return { kind: "marked", ...identity.success }
  const listed = yield* Effect.result(withTimeout(store.list({ prefix: SEGMENTS_PREFIX, limit: 1 }), "list", store))
  if (listed._tag === "Failure") return { kind: "unknown", why: listed.failure.message }
  const [first] = listed.success
  if (first === undefined) return { kind: "unmarked", segment: undefined }
  // Agents write segments only after the identity. The identity is therefore checked again. If it exists now, another
  // agent has just claimed the bucket and written these segments, and no identity was lost.
  const again = yield* Effect.result(withTimeout(store.head(CLUSTER_KEY), "head", store))
  const isUnidentified = again._tag === "Failure" && again.failure.reason === "NotFound"
  return isUnidentified
    ? { kind: "unmarked", segment: first.key }
    : { kind: "unknown", why: "another agent is claiming it" }
})

/**
 * Returns undefined if the bucket has no identity. Any identity other than `known` must be read twice with the same
 * result, so that corruption in transit is not mistaken for another cluster.
 */
export const readIdentity = Effect.fnUntraced(function* (
  store: ObjectStore,
  known?: BucketIdentity
): Effect.fn.Return<BucketIdentity | undefined, ObjectStoreError> {
  const first = yield* readBytes(store)
  if (first === undefined) return undefined
  if (known !== undefined && isSame(decodeIdentity(first), known)) return known
  const second = yield* readBytes(store)
  if (second?.equals(first) === true) return decodeIdentity(first) ?? UNREADABLE
  return yield* corrupt(store, "two reads of its identity returned different contents")
})

const isSame = (identity: BucketIdentity | undefined, known: BucketIdentity): boolean =>
  identity?.clusterId === known.clusterId && identity.id === known.id && identity.emptySinceMs === known.emptySinceMs

const readBytes = (store: ObjectStore): Effect.Effect<Buffer | undefined, ObjectStoreError> =>
  store.get(CLUSTER_KEY, { last: IDENTITY_BYTES_MAX }).pipe(
    Effect.flatMap(({ bytes, objectBytes }) =>
      bytes.length === Math.min(objectBytes, IDENTITY_BYTES_MAX)
        ? Effect.succeed<Buffer | undefined>(bytes)
        : Effect.fail(corrupt(store, "its identity was truncated"))
    ),
    Effect.catch((error) => (error.reason === "NotFound" ? Effect.succeed(undefined) : Effect.fail(error)))
  )

/** Whether the bucket currently has this cluster's identity. Returns false if it does not respond. */
export const hasClusterIdentity = (store: ObjectStore, clusterId: string): Effect.Effect<boolean> =>
  withTimeout(readIdentity(store), "get", store).pipe(
    Effect.map((identity) => identity?.clusterId === clusterId),
    Effect.orElseSucceed(() => false)
  )

/** Fails if the bucket already has an identity. */
export const putIdentity = (store: ObjectStore, identity: BucketIdentity): Effect.Effect<void, ObjectStoreError> =>
  withTimeout(store.put(CLUSTER_KEY, [encodeIdentity(identity)]), "put", store)

const withTimeout = <A>(
  call: Effect.Effect<A, ObjectStoreError>,
  operation: ObjectStoreError["operation"],
  { bucket }: ObjectStore
): Effect.Effect<A, ObjectStoreError> => within({ name: bucket }, CLUSTER_KEY, operation, limits.getTimeoutMs, call)

const corrupt = ({ bucket }: ObjectStore, why: string): ObjectStoreError =>
  definiteError("Corrupt", { operation: "get", bucket, key: CLUSTER_KEY }, why)

export const encodeIdentity = ({ clusterId, id, emptySinceMs }: BucketIdentity): Buffer =>
  Buffer.from(`${JSON.stringify({ clusterId, incarnation: id, emptySinceMs })}\n`)

/** Stands for an identity that cannot be decoded. The bucket belongs to an unknown cluster. */
const UNREADABLE: BucketIdentity = { clusterId: "that its identity does not name", id: "", emptySinceMs: 0 }

export const decodeIdentity = (bytes: Buffer): BucketIdentity | undefined => {
  const identity = parseJson(bytes.toString("utf8"))
  if (!isObject(identity)) return undefined
  const { clusterId, incarnation = "", emptySinceMs = 0 } = identity
  if (typeof clusterId !== "string" || !isUuid(clusterId)) return undefined
  if (typeof incarnation !== "string" || (incarnation !== "" && !isUuid(incarnation))) return undefined
  if (typeof emptySinceMs !== "number" || !Number.isSafeInteger(emptySinceMs) || emptySinceMs < 0) return undefined
  return { clusterId, id: incarnation, emptySinceMs }
}
