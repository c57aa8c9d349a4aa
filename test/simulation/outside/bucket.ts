/**
 * A simulated bucket. One in-memory store (backends/object/memory.ts) holds the objects, and each process accesses it
 * through a client with latency and faults.
 *
 * A PUT reads its chunks only when the upload completes, so a caller that modifies them too early corrupts the object.
 * A request that was sent continues even if its caller dies. An interrupted PUT may read its pooled chunks later, and a
 * failed or interrupted GET may write to its target later. Faults may corrupt a response, but never the stored object.
 * Two successive bit flips in the responses for one process and key never affect the same bit.
 * The bucket may be replaced by another one with the same name, temporarily or permanently.
 */
import { Effect, Exit } from "effect"
import { targetOf } from "#backends/object/bytes.ts"
import { make as makeMemoryStore } from "#backends/object/memory.ts"
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"
import { bytesOf, copyChunks, copyInto } from "#core/model/memory/copy-bytes.ts"
import { portLimits } from "#core/ports/limits.ts"
import {
  type ByteRange,
  type ObjectBody,
  type ObjectBytes,
  type ObjectStore,
  ObjectStoreError
} from "#core/ports/object-store.ts"
import { WorkPriority } from "#core/ports/workers.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { CLUSTER_KEY, encodeIdentity } from "#replication/buckets/bucket-identity.ts"
import { type Place, type Process } from "../engine/process.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { type World } from "../engine/world.ts"
import { type Links } from "../network/links.ts"
import { RandomFaults } from "./random-faults.ts"

export type BucketFault =
  /** The request has no effect, and the caller gets a definite error. */
  | "refused"
  /** A 5xx response before or after the request takes effect. The caller cannot tell which. */
  | "failed-before"
  | "failed-after"
  | "hang-before"
  | "hang-after"
  /** Ten to a hundred times as slow. */
  | "slow"
  /** A response has a flipped bit, or is cut short. */
  | "corrupt"
  | "truncated"
  | "full"

export const BUCKET_FAULTS: ReadonlyArray<BucketFault> = [
  "refused",
  "failed-before",
  "failed-after",
  "hang-before",
  "hang-after",
  "slow",
  "corrupt",
  "truncated",
  "full"
]

type Operation = ObjectStoreError["operation"]

/** The service times for a small object, without the network latency. */
const PUT_MS_MIN = 8
const PUT_MS_MAX = 60
const GET_MS_MIN = 4
const GET_MS_MAX = 30
const BYTES_PER_MS = 50_000
/** The store uses the caller's buffers for this long after the caller has stopped waiting. */
const LINGER_MS = [1, 2_000] as const
/** In this share of the gets, the store ignores the caller's target. */
const OWN_BUFFER_SHARE = 0.1

/** Observes each operation at the moment when it takes effect. */
export interface BucketWatcher {
  /** A process starts a PUT, which may never take effect. */
  readonly putting?: (key: string, writer: Process) => void
  readonly put: (put: ObservedPut) => void
  /** Is called right before a deletion takes effect. */
  readonly deleting: (deletion: ObservedDeletion) => void
  /** Is called for each object that has been deleted. */
  readonly deleted: (deleted: ObservedDelete) => void
}

export interface ObservedDeletion {
  /** The name of the bucket in the topology. */
  readonly name: string
  readonly keys: ReadonlyArray<string>
}

export interface ObservedDelete {
  readonly bucket: string
  readonly key: string
  readonly process: Process
}

export interface ObservedPut {
  /** The name of the bucket on the network, such as `bucket@us-east-1`. */
  readonly name: string
  readonly key: string
  readonly body: Buffer
  readonly outcome: "stored" | "existed"
  /** The previous content of the object, if the PUT replaced it. */
  readonly replaced: Buffer | undefined
  readonly writer: Process
  /** True if the PUT belongs to background work, such as repair. */
  readonly isBackground: boolean
}

interface Call<A> {
  readonly process: Process
  readonly operation: Operation
  readonly key: string
  readonly execute: () => Exit.Exit<A, ObjectStoreError>
  readonly end: (outcome: Exit.Exit<A, ObjectStoreError>) => void
  readonly bytes: number
}

export class SimBucket implements Place {
  /** The name on the network, such as `bucket@us-east-1`. */
  readonly name: string
  readonly region: string
  readonly zone: string
  readonly faults = new RandomFaults<BucketFault>()
  /** The current store. `#all` also has the stores that an exchange has replaced. */
  #truth: ObjectStore
  readonly #all: Array<ObjectStore> = []
  watcher: BucketWatcher = { put: () => {}, deleting: () => {}, deleted: () => {} }
  readonly #world: World
  readonly #links: Links
  readonly #random: Prng
  readonly #interruptFrees: boolean
  /** The position of the flipped bit in the latest corrupt response, for each process and key. */
  readonly #lastFlippedBits = new Map<string, number>()
  /** The active outages. The latest one determines the behaviour. */
  #outages: ReadonlyArray<{ readonly manner: "refuse" | "hang" }> = []

  constructor(
    world: World,
    links: Links,
    bucket: { readonly name: string; readonly region: string; readonly zone: string }
  ) {
    this.#world = world
    this.#links = links
    this.name = `bucket@${bucket.name}`
    this.region = bucket.region
    this.zone = bucket.zone
    this.#random = streamOf(world.seed, this.name)
    this.#interruptFrees = streamOf(world.seed, `kind of ${this.name}`).pick([true, false])
    this.#truth = this.#makeStore(bucket.name)
  }

  get truth(): ObjectStore {
    return this.#truth
  }

  /** Whether the bucket has been tampered with, so that agents may log errors about it. */
  isStrange = false

  #makeStore(bucket: string): ObjectStore {
    const store = makeMemoryStore({ bucket })
    this.#all.push(store)
    return store
  }

  /** Replaces the bucket with an empty one or another cluster's. The returned function reverts only the latter. */
  exchange(by: "empty" | "foreign"): () => void {
    const before = this.#truth
    this.isStrange = true
    this.#truth = this.#makeStore(before.bucket)
    if (by === "empty") return () => {}
    const identity = { clusterId: "f".repeat(32), id: "e".repeat(32), emptySinceMs: 0 }
    Effect.runSync(Effect.orDie(this.#truth.put(CLUSTER_KEY, [encodeIdentity(identity)])))
    return () => {
      this.#truth = before
    }
  }

  /** Returns the object from the current store, or from any store that has had this bucket's name. */
  everStored(key: string): Buffer | undefined {
    for (const store of [this.#truth, ...this.#all]) {
      const exit = Effect.runSyncExit(store.get(key))
      if (Exit.isSuccess(exit)) return exit.value.bytes
    }
    return undefined
  }

  /** Makes the bucket unavailable until the returned function is called. */
  away(manner: "refuse" | "hang"): () => void {
    const outage = { manner }
    this.#outages = [...this.#outages, outage]
    return () => {
      this.#outages = this.#outages.filter((other) => other !== outage)
    }
  }

  get #away(): "refuse" | "hang" | undefined {
    return this.#outages.at(-1)?.manner
  }

  healAll(): void {
    this.faults.clear()
    this.#outages = []
  }

  /** Returns the stored object without latency or faults, or undefined if it does not exist. */
  stored(key: string): Buffer | undefined {
    const exit = Effect.runSyncExit(this.truth.get(key))
    return Exit.isSuccess(exit) ? exit.value.bytes : undefined
  }

  /** Writes an object without notifying the watcher or any agent. */
  plant(key: string, body: Buffer): void {
    Effect.runSync(this.truth.replace(key, [body]))
  }

  /** Deletes an object without notifying the watcher or any agent. */
  lose(key: string): void {
    this.#world.trace.add("planted", () => `${this.name} loses ${key.slice(-12)}`)
    Effect.runSync(this.truth.deleteMany([key]))
  }

  /** Returns all keys with the prefix in order, without latency or faults. */
  keys(prefix: string): ReadonlyArray<string> {
    const keys: Array<string> = []
    while (true) {
      const after = keys.at(-1)
      const limit = portLimits.listKeysMax
      const heads = Effect.runSync(
        Effect.orDie(this.truth.list({ prefix, limit, ...(after === undefined ? {} : { after }) }))
      )
      for (const { key } of heads) keys.push(key)
      if (heads.length < limit) return keys
    }
  }

  /** Returns the client through which a process accesses the bucket. */
  storeOf(process: Process): ObjectStore {
    const { bucket } = this.truth
    const run = Effect.runSyncExit
    return {
      bucket,
      // The seed determines whether an interrupt frees the bytes of a hung PUT, or whether they are held for a minute.
      interruptFrees: this.#interruptFrees,
      put: (key, chunks) =>
        WorkPriority.use((priority) => this.#put(process, { key, chunks, priority, isReplacing: false })),
      replace: (key, chunks) =>
        WorkPriority.use((priority) => this.#put(process, { key, chunks, priority, isReplacing: true })),
      get: (key, range, into) => Effect.suspend(() => this.#get(process, { key, range, into })),
      head: (key) => this.#call({ process, operation: "head", key, execute: () => run(this.truth.head(key)) }),
      list: (options) =>
        this.#call({ process, operation: "list", key: options.prefix, execute: () => run(this.truth.list(options)) }),
      deleteMany: (keys) =>
        this.#call({ process, operation: "delete", key: keys[0] ?? "", execute: () => this.#delete(process, keys) })
    }
  }

  #delete(process: Process, keys: ReadonlyArray<string>): Exit.Exit<void, ObjectStoreError> {
    const there = keys.filter((key) => this.stored(key) !== undefined)
    this.watcher.deleting({ name: this.truth.bucket, keys })
    const exit = Effect.runSyncExit(this.truth.deleteMany(keys))
    for (const key of there) {
      if (this.stored(key) !== undefined) continue
      this.#world.trace.add(process.name, () => `DELETE ${key.slice(-12)} from ${this.name}`)
      this.watcher.deleted({ bucket: this.truth.bucket, key, process })
    }
    return exit
  }

  #get(
    process: Process,
    get: { readonly key: string; readonly range: ByteRange | undefined; readonly into: Buffer | undefined }
  ): Effect.Effect<ObjectBytes, ObjectStoreError> {
    const { key, range, into } = get
    const execute = () => {
      const exit = Effect.runSyncExit(this.truth.get(key, range))
      if (Exit.isSuccess(exit)) this.#links.onTransfer?.(this, process, exit.value.bytes)
      return exit
    }
    const call = this.#call({ process, operation: "get", key, execute })
    if (into === undefined || this.#random.chance(OWN_BUFFER_SHARE)) return call
    const intoTarget = Effect.map(call, (read) => {
      const bytes = targetOf(into, read.bytes.length)
      copyInto(bytes, 0, read.bytes)
      return { ...read, bytes }
    })
    return holding([into], intoTarget, (exit, release) => {
      if (Exit.isSuccess(exit)) return release()
      this.#linger(() => {
        into.fill(0)
        release()
      })
    })
  }

  #linger(then: () => void): void {
    this.#world.after(this.#random.magnitude(...LINGER_MS), undefined, then)
  }

  #put(
    process: Process,
    put: {
      readonly key: string
      readonly chunks: ObjectBody
      readonly priority: WorkPriority
      readonly isReplacing: boolean
    }
  ): Effect.Effect<void, ObjectStoreError> {
    const { key, chunks, isReplacing } = put
    const isBackground = put.priority === "background"
    this.watcher.putting?.(key, process)
    const upload: { chunks: ReadonlyArray<Uint8Array>; isLost: boolean } = { chunks, isLost: false }
    const execute = (): Exit.Exit<void, ObjectStoreError> => {
      if (upload.isLost) return Exit.void
      const body = copyChunks(upload.chunks)
      this.#links.onTransfer?.(process, this, body)
      if (chunks.crc32c !== undefined && chunks.crc32c !== crc32c(body))
        this.#world.fail("contract", `${process.name} puts an object that does not have the stated CRC`, { key })
      const replaced = isReplacing ? this.stored(key) : undefined
      const exit = Effect.runSyncExit(isReplacing ? this.truth.replace(key, [body]) : this.truth.put(key, [body]))
      const outcome = Exit.isSuccess(exit) ? "stored" : "existed"
      const what = replaced === undefined ? "PUT" : "REPLACE"
      this.#world.trace.add(process.name, () => `${what} ${key.slice(-12)} to ${this.name}: ${outcome}`)
      this.watcher.put({ name: this.name, key, body, outcome, replaced, writer: process, isBackground })
      return exit
    }
    const call = this.#call({ process, operation: "put", key, execute, bytes: bytesOf(chunks) })
    return holding(chunks, call, (exit, release) => {
      if (!Exit.hasInterrupts(exit)) return release()
      upload.isLost = this.#random.chance(0.5)
      // From now on, the caller may modify its ordinary buffers.
      upload.chunks = chunks.map((chunk) => (isShared(chunk) ? chunk : copyChunks([chunk])))
      this.#linger(() => {
        upload.chunks = [copyChunks(upload.chunks)]
        release()
      })
    })
  }

  #call<A>(request: {
    readonly process: Process
    readonly operation: Operation
    readonly key: string
    readonly execute: () => Exit.Exit<A, ObjectStoreError>
    readonly bytes?: number
  }): Effect.Effect<A, ObjectStoreError> {
    return Effect.callback<A, ObjectStoreError>((resume) => {
      let isOver = false
      const end = (outcome: Exit.Exit<A, ObjectStoreError>): void => {
        if (isOver) return
        isOver = true
        resume(outcome)
      }
      this.#send({ ...request, bytes: request.bytes ?? 0, end })
      return Effect.sync(() => {
        isOver = true
      })
    })
  }

  #send<A>(call: Call<A>): void {
    const { process, operation } = call
    const fault = this.faults.draw(this.#random, { caller: process.name, operation })
    if (fault !== undefined) this.#world.trace.add(this.name, () => `${operation} of ${process.name}: ${fault}`)
    const uploadMs = call.bytes / BYTES_PER_MS
    this.#world.after(uploadMs, undefined, () =>
      this.#links.send(process, this, () => this.#arrive(call, this.#away === undefined ? fault : AWAY[this.#away]))
    )
  }

  #arrive<A>(call: Call<A>, fault: BucketFault | undefined): void {
    const isWrite = call.operation === "put" || call.operation === "delete"
    switch (fault) {
      case "refused":
        return this.#answer(call, this.#failure(call, "Unavailable", "definite"))
      case "full":
        if (call.operation !== "put") return this.#execute(call, fault)
        return this.#answer(call, this.#failure(call, "StorageFull", "definite"))
      case "failed-before":
        return this.#answer(call, this.#failure(call, "Unavailable", isWrite ? "indefinite" : "definite"))
      case "hang-before":
        return
      default:
        return this.#execute(call, fault)
    }
  }

  #execute<A>(call: Call<A>, fault: BucketFault | undefined): void {
    const isPut = call.operation === "put"
    const baseMs = isPut
      ? this.#random.magnitude(PUT_MS_MIN, PUT_MS_MAX)
      : this.#random.magnitude(GET_MS_MIN, GET_MS_MAX)
    const factor = fault === "slow" ? this.#random.magnitude(10, 100) : 1
    this.#world.after(baseMs * factor, undefined, () => {
      const outcome = call.execute()
      if (fault === "hang-after") return
      if (fault === "failed-after") {
        const isWrite = isPut || call.operation === "delete"
        this.#answer(call, this.#failure(call, "Unavailable", isWrite ? "indefinite" : "definite"))
      } else this.#answer(call, this.#damage(call, outcome, fault))
    })
  }

  /** Corrupts or truncates the response to a GET. The caller owns those bytes, so the stored object is unaffected. */
  #damage<A>(
    { process, key }: Call<A>,
    outcome: Exit.Exit<A, ObjectStoreError>,
    fault: BucketFault | undefined
  ): Exit.Exit<A, ObjectStoreError> {
    if ((fault !== "corrupt" && fault !== "truncated") || !Exit.isSuccess(outcome)) return outcome
    const answer = outcome.value as Partial<ObjectBytes> | undefined
    if (answer?.bytes === undefined || answer.bytes.length === 0) return outcome
    const { bytes } = answer
    if (fault === "truncated")
      return Exit.succeed({ ...answer, bytes: bytes.subarray(0, this.#random.below(bytes.length)) } as A)
    let bit = this.#random.below(bytes.length) * 8 + this.#random.below(8)
    // If two responses are equal, an agent treats them as the stored bytes. Repeated corruption would therefore look
    // like a damaged object.
    const read = `${process.name} ${key}`
    if (this.#lastFlippedBits.get(read) === bit) bit ^= 1
    this.#lastFlippedBits.set(read, bit)
    bytes[Math.floor(bit / 8)]! ^= 1 << (bit % 8)
    return outcome
  }

  #answer<A>(call: Call<A>, outcome: Exit.Exit<A, ObjectStoreError>): void {
    const { process } = call
    this.#links.send(this, process, () => this.#world.after(0, process, () => call.end(outcome)))
  }

  #failure(
    { operation, key }: { readonly operation: Operation; readonly key: string },
    reason: ObjectStoreError["reason"],
    outcome: ObjectStoreError["outcome"]
  ): Exit.Exit<never, ObjectStoreError> {
    const { bucket } = this.truth
    return Exit.fail(new ObjectStoreError({ reason, outcome, operation, bucket, key, cause: "simulated" }))
  }
}

/** Retains the buffers when the call starts. After the call has ended, `onExit` decides when to release them. */
const holding = <A>(
  buffers: ReadonlyArray<Uint8Array>,
  call: Effect.Effect<A, ObjectStoreError>,
  onExit: (exit: Exit.Exit<A, ObjectStoreError>, release: () => void) => void
): Effect.Effect<A, ObjectStoreError> =>
  Effect.acquireUseRelease(
    Effect.sync(() => bufferPool.hold(buffers)),
    () => call,
    (release, exit) => Effect.sync(() => onExit(exit, release))
  )

const AWAY = { refuse: "refused", hang: "hang-before" } as const
