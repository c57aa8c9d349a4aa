/**
 * Writes, lists and reads the archive's objects in the buckets of the set `quorum`.
 *
 * Invariants:
 * - A write succeeds when a quorum has the object. The other buckets get it in the background, or from maintenance.ts.
 * - A listing succeeds when a quorum has responded, so it contains every object whose write has succeeded.
 * - A read returns the first valid copy. It reports that there is none only if a quorum has responded.
 * - A copy counts as damaged only after two reads have returned the same wrong bytes.
 */
import { Effect, Fiber, Latch, Result, Schema, type Scope } from "effect"
import { Tally } from "#core/model/collections/tally.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Bucket, definiteError, type ObjectStoreError } from "#core/ports/object-store.ts"
import { hasQuorum, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { within } from "../quorum/timeouts.ts"
import { listAllKeys, withRetries } from "#replication/copies/present.ts"
import { archiveLimits } from "./limits.ts"

/** Too few buckets have responded. */
export class ArchiveUnavailable extends Schema.TaggedError<ArchiveUnavailable>()("ArchiveUnavailable", {
  message: Schema.String
}) {}

/** Explains why work on the buckets has failed within its time limit, or has exceeded it. */
export const failureTextOf = (error: { readonly _tag: string; readonly message: string }): string =>
  error._tag === "TimeoutError" ? "the buckets did not respond in time" : error.message

/** No available bucket has a valid copy of an object that the archive needs. */
export class ArchiveGap extends Schema.TaggedError<ArchiveGap>()("ArchiveGap", { message: Schema.String }) {}

export type ArchiveError = ArchiveUnavailable | ArchiveGap

export const noValidCopy = (key: string): ArchiveGap =>
  new ArchiveGap({ message: `no available bucket has a valid copy of ${key}` })

export interface Listing {
  /** The buckets that have responded. */
  readonly buckets: ReadonlyArray<Bucket>
  /** The buckets that have each key, in ascending order of the keys. */
  readonly holders: ReadonlyMap<string, ReadonlyArray<Bucket>>
  /** The keys that a quorum lacks. Anyone who can write to one bucket can add those, so their names prove nothing. */
  readonly strays: ReadonlySet<string>
}

interface Options {
  /** All buckets of the cluster that may be used, nearest first. */
  readonly buckets: ReadonlyArray<Bucket>
  /** Returns the set `quorum` with its current members. */
  readonly bucketSet: () => TopologyBucketSet
  /** The requests that are still running when a call returns belong to this scope. */
  readonly scope: Scope.Scope
  /** A process that is about to exit also waits a little for the PUTs beyond the quorum. */
  readonly isPatient?: boolean
}

type Call<A> = (bucket: Bucket) => Effect.Effect<A, ObjectStoreError>

type Copies = ReadonlyMap<Bucket, Buffer | undefined>

/** Recognizes the bytes that need no second read. */
type Validator = (bytes: Buffer) => boolean

export class ArchiveBuckets {
  /** True if a PUT has failed since the last maintenance pass. */
  mayLackCopies = false
  /** The error of the last PUT or deletion that has failed. */
  lastError: string | undefined
  readonly #options: Options
  readonly #puts = new Tally<string>()
  /** A bucket whose read has failed moves to the end. */
  #readOrder: ReadonlyArray<Bucket>

  constructor(options: Options) {
    this.#options = options
    this.#readOrder = options.buckets
  }

  hasSameMembers(other: ArchiveBuckets): boolean {
    const [own, others] = [this.#options.bucketSet().buckets, other.#options.bucketSet().buckets]
    return own.length === others.length && own.every((name) => others.includes(name))
  }

  members(): ReadonlyArray<Bucket> {
    const { buckets } = this.#options.bucketSet()
    return this.#options.buckets.filter(({ name }) => buckets.includes(name))
  }

  /** Includes the members that this process could not open. */
  memberNames(): ReadonlyArray<string> {
    return this.#options.bucketSet().buckets
  }

  bucketNamed(name: string): Bucket | undefined {
    return this.#options.buckets.find((bucket) => bucket.name === name)
  }

  /** Returns the members, and the former members that may still have objects. */
  holders(): ReadonlyArray<Bucket> {
    const names = this.#holderNames()
    return this.#options.buckets.filter(({ name }) => names.includes(name))
  }

  isQuorum(buckets: Iterable<Bucket>): boolean {
    const members = this.members()
    const counted = Array.from(buckets).filter((bucket) => members.includes(bucket))
    return hasQuorum(this.#options.bucketSet(), counted)
  }

  /** Returns whether these are all holders, including those that this process could not open. */
  areAll(buckets: ReadonlyArray<Bucket>): boolean {
    return this.#holderNames().every((holder) => buckets.some(({ name }) => name === holder))
  }

  put(key: string, bytes: Buffer, how?: "put" | "replace"): Effect.Effect<void, ArchiveUnavailable> {
    return this.inQuorum(`write ${key}`, (bucket) => this.putIn(bucket, key, bytes, how))
  }

  /** Sends the object to all members, and succeeds as soon as one has it. Nothing repairs the other copies. */
  putInAny(key: string, bytes: Buffer): Effect.Effect<void, ArchiveUnavailable> {
    const call: Call<void> = (bucket) => this.putIn(bucket, key, bytes)
    const gather = Effect.suspend(() => this.#gather(this.members(), call, 0, () => true))
    return Effect.flatMap(gather, ({ results, errors }) => {
      const reasons = [`could not write ${key} to any bucket`, ...errors.map(({ message }) => message)]
      return results.size > 0 ? Effect.void : new ArchiveUnavailable({ message: reasons.join("; ") })
    })
  }

  /** Makes a change in all of these buckets, and waits for a quorum. Only a member's failure schedules a repair. */
  inQuorum(
    action: string,
    change: Call<void>,
    where: "members" | "holders" = "members"
  ): Effect.Effect<void, ArchiveUnavailable> {
    const noted: Call<void> = (bucket) =>
      this.members().includes(bucket) ? Effect.tapError(change(bucket), this.noteFailure) : change(bucket)
    const patienceMs = this.#options.isPatient === true ? archiveLimits.patienceMs : 0
    return Effect.suspend(() => Effect.asVoid(this.#gatherQuorum(action, this[where](), noted, patienceMs)))
  }

  list(prefix: string): Effect.Effect<Listing, ArchiveUnavailable> {
    const listings = this.#queryHolders(`list ${prefix}`, (bucket) => listKeys(bucket, prefix))
    return Effect.map(listings, (results) => listingOf(results, (some) => this.isQuorum(some)))
  }

  /** Returns the copy of each bucket that has one, whether or not a quorum responds. */
  readCopies(key: string, isValid?: Validator): Effect.Effect<Copies> {
    const gather = () =>
      this.#gather(this.holders(), (bucket) => getFrom(bucket, key, isValid), archiveLimits.patienceMs)
    return Effect.map(Effect.suspend(gather), ({ results }) => results)
  }

  /** Works like `readCopies`, but fails unless a quorum responds. */
  readInQuorum(key: string, isValid: Validator): Effect.Effect<Copies, ArchiveUnavailable> {
    return this.#queryHolders(`read ${key}`, (bucket) => getFrom(bucket, key, isValid))
  }

  /** `open` returns undefined for a copy that is not valid. So does this function if no copy is. */
  readonly read = Effect.fnUntraced(function* <A>(
    this: ArchiveBuckets,
    key: string,
    open: (bytes: Buffer) => A | undefined
  ): Effect.fn.Return<A | undefined, ArchiveUnavailable> {
    const holders = this.holders()
    const responded: Array<Bucket> = []
    const errors: Array<ObjectStoreError> = []
    for (const bucket of this.#readOrder.filter((each) => holders.includes(each))) {
      let opened: A | undefined
      const copy = yield* Effect.result(getFrom(bucket, key, (bytes) => (opened = open(bytes)) !== undefined))
      if (Result.isFailure(copy)) {
        errors.push(copy.failure)
        this.#readOrder = [...this.#readOrder.filter((other) => other !== bucket), bucket]
        continue
      }
      if (opened !== undefined) return opened
      responded.push(bucket)
    }
    return this.isQuorum(responded) ? undefined : yield* this.#noQuorum(`read ${key}`, responded, errors)
  })

  /** With `put`, an existing object counts as written, so all writers of that key must write the same content. */
  putIn(bucket: Bucket, key: string, bytes: Buffer, how: "put" | "replace" = "put") {
    return Effect.suspend((): Effect.Effect<void, ObjectStoreError> => {
      if (this.#puts.of(bucket.name) >= archiveLimits.putsPerBucketMax)
        return definiteError("Unavailable", { operation: "put", bucket: bucket.name, key }, "its earlier PUTs hang")
      this.#puts.add(bucket.name, 1)
      return within(bucket, key, "put", archiveLimits.callMs, withRetries(bucket.store[how](key, [bytes]))).pipe(
        Effect.catch((error) => (error.reason === "AlreadyExists" ? Effect.void : error)),
        Effect.ensuring(Effect.sync(() => this.#puts.add(bucket.name, -1)))
      )
    })
  }

  readonly noteFailure = ({ message }: ObjectStoreError): Effect.Effect<void> =>
    Effect.sync(() => {
      this.mayLackCopies = true
      this.lastError = message
    })

  #holderNames(): ReadonlyArray<string> {
    const { buckets, leaving = [], evacuated = [] } = this.#options.bucketSet()
    return [...buckets, ...leaving].filter((name) => !evacuated.includes(name))
  }

  #noQuorum(action: string, responded: Iterable<Bucket>, errors: ReadonlyArray<ObjectStoreError>): ArchiveUnavailable {
    const { name, buckets, writes } = this.#options.bucketSet()
    const available = Array.from(responded).filter((bucket) => buckets.includes(bucket.name)).length
    const counts = `${available} of ${buckets.length} buckets of set ${name} are available, but ${writes} are needed`
    const reasons = [counts, ...errors.map(({ message }) => message)]
    return new ArchiveUnavailable({ message: `could not ${action}: ${reasons.join("; ")}` })
  }

  #queryHolders<A>(action: string, call: Call<A>) {
    return Effect.suspend(() => this.#gatherQuorum(action, this.holders(), call, archiveLimits.patienceMs))
  }

  #gatherQuorum<A>(action: string, buckets: ReadonlyArray<Bucket>, call: Call<A>, patienceMs: number) {
    return Effect.flatMap(this.#gather(buckets, call, patienceMs), ({ results, errors }) =>
      this.isQuorum(results.keys()) ? Effect.succeed(results) : this.#noQuorum(action, results.keys(), errors)
    )
  }

  /** Returns when all calls have ended, or `patienceMs` after enough of them have succeeded, by default a quorum. */
  readonly #gather = Effect.fnUntraced(function* <A>(
    this: ArchiveBuckets,
    buckets: ReadonlyArray<Bucket>,
    call: Call<A>,
    patienceMs: number,
    areEnough: (succeeded: Iterable<Bucket>) => boolean = (succeeded) => this.isQuorum(succeeded)
  ) {
    const results = new Map<Bucket, A>()
    const errors: Array<ObjectStoreError> = []
    const hasEnough = Latch.makeUnsafe()
    const callOne = (bucket: Bucket): Effect.Effect<void> =>
      Effect.match(call(bucket), {
        onSuccess: (result) => void (areEnough(results.set(bucket, result).keys()) && hasEnough.openUnsafe()),
        onFailure: (error) => void errors.push(error)
      })
    const fibers = yield* Effect.forEach(buckets, (bucket) => Effect.forkIn(callOne(bucket), this.#options.scope))
    const patience = patienceMs > 0 ? Effect.sleep(patienceMs) : Effect.void
    yield* Effect.raceFirst(Fiber.awaitAll(fibers), Effect.andThen(hasEnough.await, patience))
    return { results: new Map(results) as ReadonlyMap<Bucket, A>, errors }
  })
}

/**
 * Returns undefined if the bucket has no such object. A response can be damaged in transit, so bytes that are not valid
 * are returned only after two consecutive reads have agreed on them.
 */
export const getFrom = Effect.fnUntraced(function* (
  bucket: Bucket,
  key: string,
  isValid?: Validator
): Effect.fn.Return<Buffer | undefined, ObjectStoreError> {
  let previous: Buffer | undefined
  for (let reads = 0; reads < archiveLimits.readsPerCopyMax; reads++) {
    const get = within(bucket, key, "get", archiveLimits.callMs, withRetries(bucket.store.get(key)))
    const response = yield* Effect.catch(get, (error) => (error.reason === "NotFound" ? Effect.undefined : error))
    if (response === undefined) return undefined
    const { bytes, objectBytes } = response
    if (isValid?.(bytes) === true) return bytes
    if (bytes.length < objectBytes) continue
    if (previous?.equals(bytes) === true) return bytes
    previous = bytes
  }
  const call = { operation: "get", bucket: bucket.name, key } as const
  return yield* definiteError("Unavailable", call, "its responses are incomplete, or differ from each other")
})

export const listKeys = (bucket: Bucket, prefix: string): Effect.Effect<ReadonlyArray<string>, ObjectStoreError> =>
  listAllKeys((after) => {
    const list = withRetries(bucket.store.list({ prefix, limit: portLimits.listKeysMax, ...(after && { after }) }))
    return within(bucket, prefix, "list", archiveLimits.callMs, list)
  })

const listingOf = (
  results: ReadonlyMap<Bucket, ReadonlyArray<string>>,
  isQuorum: (buckets: ReadonlyArray<Bucket>) => boolean
): Listing => {
  const buckets = [...results.keys()]
  const copies = Array.from(results, ([bucket, keys]) => keys.map((key) => ({ key, bucket }))).flat()
  const byKey = Map.groupBy(copies, ({ key }) => key)
  const holders = [...byKey.keys()].sort().map((key) => [key, byKey.get(key)!.map(({ bucket }) => bucket)] as const)
  const strays = holders.filter(([, some]) => isQuorum(buckets.filter((bucket) => !some.includes(bucket))))
  return { buckets, holders: new Map(holders), strays: new Set(strays.map(([key]) => key)) }
}
