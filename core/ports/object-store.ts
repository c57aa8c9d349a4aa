/**
 * Port: one bucket of an object store.
 *
 * It does not retry or cache, and knows nothing about segments. Decorators and callers add these features.
 *
 * Contract (test/contract/object-store checks it on every adapter):
 * - `put` is a put-if-absent, even across processes, and never overwrites. Among any number of concurrent PUTs of one
 *   key, exactly one succeeds, and a reader sees either nothing or the winner's whole body. The other PUTs fail with
 *   `AlreadyExists`, or with a definite `Unavailable` on stores that reject concurrent requests.
 * - `replace` is the only way to overwrite, and is atomic: a reader sees the whole old body or the whole new one. It is
 *   unconditional, so callers may use it only to restore the bytes that the key originally had.
 * - If `put`, `replace` or `deleteMany` fails, `outcome` tells whether it may have taken effect. A failed read is
 *   always definite.
 * - Keys are relative, `/`-separated, and at most `limits.objectKeyBytesMax` bytes. Each part matches
 *   [A-Za-z0-9._=-]{1,255} and is not `.` or `..`. The first part is not `.tmp` or `.meridian-bucket`, which
 *   file-backed stores reserve. A key must not also be a "directory" of another key. File-backed stores reject such a
 *   key, so any adapter is allowed to reject it.
 * - `list` returns keys in ascending byte order. Objects that are written during a series of list calls may be missing
 *   from all of them, because a later call may see the same snapshot as the first.
 * - An interrupted call may still take effect, so an interrupted `put` is indefinite.
 */
import { type Effect, Schema } from "effect"

export const ObjectStoreReason = Schema.Literals([
  /**
   * A `put` found that the key exists, and changed nothing. After an indefinite `put`, the object may be the caller's
   * own earlier attempt.
   */
  "AlreadyExists",
  /** A `get` or `head` found no such key. */
  "NotFound",
  /** The range of a `get` starts at or after the end of the object. */
  "RangeNotSatisfiable",
  /** The key or the request is malformed. The outcome is definite. */
  "InvalidRequest",
  /** The credentials or permissions are wrong (EACCES, 403). */
  "AccessDenied",
  /** No space is left (ENOSPC, EDQUOT). */
  "StorageFull",
  /**
   * The store or its bucket is missing or does not respond properly (ENOENT for the bucket, EIO, 5xx, connection
   * reset).
   */
  "Unavailable",
  /** The caller's deadline passed. */
  "TimedOut",
  /**
   * The store returned wrong bytes or a checksum that does not match. A connection that breaks during a response gives
   * `Unavailable` instead.
   */
  "Corrupt"
])
export type ObjectStoreReason = typeof ObjectStoreReason.Type

export class ObjectStoreError extends Schema.TaggedError<ObjectStoreError>()("ObjectStoreError", {
  reason: ObjectStoreReason,
  /** `definite` means that the call changed nothing. `indefinite` means that it may have taken effect. */
  outcome: Schema.Literals(["definite", "indefinite"]),
  operation: Schema.Literals(["put", "get", "head", "list", "delete"]),
  /** The bucket's name in the topology. */
  bucket: Schema.String,
  key: Schema.String,
  cause: Schema.Defect()
}) {
  /** True if the same call may succeed later. */
  get isRetryable(): boolean {
    return this.reason === "Unavailable" || this.reason === "TimedOut" || this.reason === "StorageFull"
  }
  override get message(): string {
    // Avoid `instanceof`, because the test reporter copies the cause into a plain object before it reads this getter.
    const why = String((this.cause as { message?: unknown } | undefined)?.message ?? this.cause)
    return `${this.operation} ${this.key} in bucket ${this.bucket}: ${this.reason}: ${why}`
  }
}

/** Identifies a call in its error. */
export type StoreCall = Pick<ObjectStoreError, "operation" | "bucket" | "key">

/** The error of a call that has certainly changed nothing. */
export const definiteError = (reason: ObjectStoreReason, call: StoreCall, why: string): ObjectStoreError =>
  new ObjectStoreError({ reason, outcome: "definite", ...call, cause: new Error(why) })

/**
 * `last` requests the final bytes of the object (an HTTP suffix range). Fewer are returned if the object is shorter.
 */
export type ByteRange = { readonly offset: number; readonly length: number } | { readonly last: number }

export interface ObjectBytes {
  /**
   * The caller owns this buffer exclusively. It is a view of `into` or an ordinary buffer, and it is shorter than
   * requested only if the object ends first.
   */
  readonly bytes: Buffer
  /** The size of the whole object. */
  readonly objectBytes: number
}

/** The chunks of an object, in order. */
export interface ObjectBody extends ReadonlyArray<Uint8Array> {
  /** The CRC-32C of all chunks, if the caller knows it. Otherwise a store that needs the checksum computes it. */
  readonly crc32c?: number
}

export interface ObjectHead {
  readonly key: string
  readonly objectBytes: number
}

export interface ObjectStore {
  /** The bucket's name, for errors and metrics. */
  readonly bucket: string
  /**
   * True if an interrupted `put` releases its chunks promptly. This is the case over HTTP, where an interruption closes
   * the connection. It is not the case for files, because an interrupted system call keeps its thread and its bytes.
   */
  readonly interruptFrees?: boolean | undefined
  /**
   * Writes the chunks, in order, as one object. They must not be modified until the effect has completed, even if it is
   * interrupted. The store retains pooled chunks (core/model/memory/buffer-pool.ts) for as long as it may read them.
   */
  readonly put: (key: string, chunks: ObjectBody) => Effect.Effect<void, ObjectStoreError>
  /** Like `put`, but overwrites. It is only for repairing damaged copies. Its errors have the operation "put". */
  readonly replace: (key: string, chunks: ObjectBody) => Effect.Effect<void, ObjectStoreError>
  /**
   * Reads the whole object, or one range of it, in a single request. If the bytes fit into `into`, the store may use
   * that buffer, and retains it for as long as it may write to it. After a failure or an interruption, the caller must
   * not use `into` again.
   */
  readonly get: (key: string, range?: ByteRange, into?: Buffer) => Effect.Effect<ObjectBytes, ObjectStoreError>
  readonly head: (key: string) => Effect.Effect<ObjectHead, ObjectStoreError>
  /**
   * Lists up to `limit` keys (<= portLimits.listKeysMax) that start with `prefix` and sort after `after`. It returns
   * fewer only if there are no more.
   */
  readonly list: (options: {
    readonly prefix: string
    readonly after?: string
    readonly limit: number
  }) => Effect.Effect<ReadonlyArray<ObjectHead>, ObjectStoreError>
  /** Deletes at most portLimits.deleteKeysMax keys. A missing key is not an error. */
  readonly deleteMany: (keys: ReadonlyArray<string>) => Effect.Effect<void, ObjectStoreError>
  /**
   * Reports whether the store retains deleted objects. The check examines the objects under the prefix that were
   * written and deleted through this store. Returns undefined if the store does not retain them. Only `meridian buckets
   * check` uses this method, so decorators omit it.
   */
  readonly keptOfDeleted?: (prefix: string) => Effect.Effect<KeptOfDeleted | undefined, ObjectStoreError>
}

/** Deleted objects that the store still retains and bills for. */
export interface KeptOfDeleted {
  readonly as: "old versions" | "soft-deleted objects"
  /** How long they are retained, or undefined if the store does not report that. */
  readonly days: number | undefined
}

/** A bucket from the topology, together with its store. */
export interface Bucket {
  readonly name: string
  readonly region: string
  /** The failure domain within the region. For a regional bucket, it is the name of the region. */
  readonly zone: string
  readonly store: ObjectStore
}

/** A key that no object has. A `NotFound` error for it proves that the bucket responds. */
export const PROBE_KEY = "_meridian-probe"

export interface OperationCounters {
  /** The number of requests that were started. */
  requests: number
  /** The number of requests that the caller interrupted, or that ended with a defect. */
  interrupted: number
  errors: Record<ObjectStoreReason, number>
  /** The body bytes of successful PUTs and GETs. */
  bytes: number
}

/**
 * The requests that an agent has made to one bucket. backends/object/instrumented.ts counts them, and metrics and the
 * status read them.
 */
export interface ObjectStoreCounters {
  readonly bucket: string
  readonly put: OperationCounters
  readonly get: OperationCounters
  readonly head: OperationCounters
  readonly list: OperationCounters
  readonly delete: OperationCounters
}
