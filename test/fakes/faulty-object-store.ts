/**
 * Wraps an object store so that it fails as real stores do.
 *
 * A test adds rules to a FaultPlan and removes them, even while calls are in flight. Each call reads the plan once,
 * when it starts. A fault specifies whether the call takes effect. Nothing is random: a test that needs random faults
 * generates its rules from a seed.
 */
import { Effect } from "effect"
import {
  type ObjectBytes,
  type ObjectStore,
  ObjectStoreError,
  type ObjectStoreReason
} from "#core/ports/object-store.ts"
import { type ObjectOperation } from "#backends/object/request-check.ts"
import { FaultPlan as RulePlan } from "../peers/object-stores/fault-plan.ts"

export type Fault =
  /** The call fails before or after it takes effect. `outcome` is what the error claims, even if that is false. */
  | {
      readonly kind: "fail"
      readonly when: "before" | "after"
      readonly reason: ObjectStoreReason
      readonly outcome: "definite" | "indefinite"
    }
  /** The call hangs forever, before or after it takes effect. */
  | { readonly kind: "hang"; readonly when: "before" | "after" }
  /** The call waits, and then continues with the next matching rule. */
  | { readonly kind: "delay"; readonly ms: number }
  /** The call takes effect, but its response is lost. The error is Unavailable, with an indefinite outcome. */
  | { readonly kind: "lose-reply" }
  /** Inverts the byte at `byteIndex` (modulo the length) in the data that `put` stores or `get` returns. */
  | { readonly kind: "corrupt"; readonly byteIndex: number }
  /** `put` stores, or `get` returns, only the first `bytes` bytes, without an error. */
  | { readonly kind: "truncate"; readonly bytes: number }
  /** `put` fails with StorageFull. All other operations work. */
  | { readonly kind: "storage-full" }
  /** Every call fails with Unavailable, without taking effect. */
  | { readonly kind: "bucket-vanished" }

export class FaultPlan extends RulePlan<Fault, ObjectOperation> {
  /** Corruption and truncation apply only to calls that transfer bytes. A full store affects only `put`. */
  protected override appliesTo(fault: Fault, operation: ObjectOperation): boolean {
    if (fault.kind === "storage-full") return operation === "put"
    if (fault.kind === "corrupt" || fault.kind === "truncate") return operation === "put" || operation === "get"
    return true
  }
}

export const make = (inner: ObjectStore, plan: FaultPlan): ObjectStore => {
  const { bucket } = inner
  return {
    bucket,
    get interruptFrees() {
      return inner.interruptFrees
    },
    put: (key, chunks) =>
      faulty({ plan, bucket, operation: "put", key }, (fault) => inner.put(key, stored(chunks, fault))),
    replace: (key, chunks) =>
      faulty({ plan, bucket, operation: "put", key }, (fault) => inner.replace(key, stored(chunks, fault))),
    get: (key, range, into) =>
      faulty({ plan, bucket, operation: "get", key }, (fault) =>
        Effect.map(inner.get(key, range, into), (answer) => answered(answer, fault))
      ),
    head: (key) => faulty({ plan, bucket, operation: "head", key }, () => inner.head(key)),
    list: (options) => faulty({ plan, bucket, operation: "list", key: options.prefix }, () => inner.list(options)),
    deleteMany: (keys) =>
      faulty({ plan, bucket, operation: "delete", key: keys[0] ?? "" }, () => inner.deleteMany(keys))
  }
}

interface Call {
  readonly plan: FaultPlan
  readonly bucket: string
  readonly operation: ObjectOperation
  readonly key: string
}

const faulty = <A>(
  call: Call,
  work: (fault: Fault | undefined) => Effect.Effect<A, ObjectStoreError>
): Effect.Effect<A, ObjectStoreError> =>
  Effect.suspend(() => {
    const faults = call.plan.draw(call.operation, call.key)
    let delayMs = 0
    for (const fault of faults) if (fault.kind === "delay") delayMs += fault.ms
    const last = faults[faults.length - 1]
    const rest = last === undefined || last.kind === "delay" ? work(undefined) : withFault(call, last, work)
    return delayMs > 0 ? Effect.andThen(Effect.sleep(delayMs), rest) : rest
  })

const withFault = <A>(
  call: Call,
  fault: Exclude<Fault, { readonly kind: "delay" }>,
  work: (fault: Fault | undefined) => Effect.Effect<A, ObjectStoreError>
): Effect.Effect<A, ObjectStoreError> => {
  switch (fault.kind) {
    case "fail": {
      const failure = fail(call, fault.reason, fault.outcome)
      return fault.when === "before" ? failure : Effect.andThen(work(undefined), failure)
    }
    case "hang":
      return fault.when === "before" ? Effect.never : Effect.andThen(work(undefined), Effect.never)
    case "lose-reply":
      return Effect.andThen(work(undefined), fail(call, "Unavailable", "indefinite"))
    case "storage-full":
      return fail(call, "StorageFull", "definite")
    case "bucket-vanished":
      return fail(call, "Unavailable", "definite")
    case "corrupt":
    case "truncate":
      return work(fault)
  }
}

const fail = (call: Call, reason: ObjectStoreReason, outcome: "definite" | "indefinite") => {
  const { operation, bucket, key } = call
  return Effect.fail(
    new ObjectStoreError({ reason, outcome, operation, bucket, key, cause: new Error("injected fault") })
  )
}

const stored = (chunks: ReadonlyArray<Uint8Array>, fault: Fault | undefined): ReadonlyArray<Uint8Array> =>
  fault === undefined ? chunks : [damaged(Buffer.concat(chunks), fault)]

const answered = (answer: ObjectBytes, fault: Fault | undefined): ObjectBytes =>
  fault === undefined ? answer : { ...answer, bytes: damaged(answer.bytes, fault) }

/** Damages the bytes in place. That is safe, because they are a fresh concatenation or the result of a `get`. */
const damaged = (bytes: Buffer, fault: Fault): Buffer => {
  if (fault.kind === "truncate") return bytes.subarray(0, fault.bytes)
  if (fault.kind === "corrupt" && bytes.length > 0) bytes[fault.byteIndex % bytes.length]! ^= 0xff
  return bytes
}
