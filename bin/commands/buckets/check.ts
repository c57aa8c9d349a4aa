/**
 * `meridian buckets check`: tests every operation that Meridian needs on every bucket of the topology.
 *
 * Each invocation writes under its own key prefix and deletes the objects at the end, even after a failure. A failed
 * step does not stop the later ones, because an operator wants to see all missing permissions at once. The steps are
 * exactly the operations of the object store port (core/ports/object-store.ts).
 */
import { randomBytes, randomUUID } from "node:crypto"
import { Effect, Option, Schedule, Schema, type Scope, Record } from "effect"
import { causeText } from "#core/model/text/cause-text.ts"
import { type ByteRange, type KeptOfDeleted, type ObjectStore, ObjectStoreError } from "#core/ports/object-store.ts"
import { type Topology, type TopologyBucket } from "#regions/topology/topology.ts"
import { inspectBucket } from "#replication/buckets/bucket-identity.ts"
import { programLimits } from "../../limits.ts"
import { readTopologyOfBuckets } from "../../process/topology-file.ts"
import { type TopologySource } from "../../process/topology-source.ts"
import { openStore } from "../../stores/open-store.ts"
import { quietly, report, textTable } from "../shared/output.ts"

export const check = Effect.fnUntraced(function* (config: TopologySource) {
  const { buckets, bucketSets } = yield* readTopologyOfBuckets(config)
  const checked = yield* Effect.forEach(buckets, checkBucket, { concurrency: "unbounded" })
  const result = { buckets: checked, warnings: warningsOf(checked) }
  return yield* report(result, () => `${reportOf(checked)}${movesOf(bucketSets)}`, verdictOf(checked))
}, quietly)

const verdictOf = (checked: ReadonlyArray<CheckedBucket>): string | undefined => {
  const bad = checked.filter(({ steps }) => steps.some(({ problem }) => problem !== undefined)).length
  const clusters = new Set(checked.flatMap(({ cluster }) => cluster ?? []))
  if (clusters.size > 1) return "the buckets belong to different clusters: agents refuse a bucket of another cluster"
  return bad > 0 ? `${bad} of ${checked.length} buckets failed the check` : undefined
}

export interface CheckedBucket {
  readonly name: string
  readonly kind: string
  /** If the bucket could not be opened, this contains only the first step. */
  readonly steps: ReadonlyArray<CheckedStep>
  /**
   * The id of the cluster that the bucket's identity object names. Undefined if the bucket has no identity object, or
   * if that object could not be read.
   */
  readonly cluster?: string | undefined
  /** The random id in the bucket's identity object, which is unique to the bucket. */
  readonly incarnation?: string | undefined
  /** A problem that costs money but does not prevent the bucket's use. */
  readonly warning?: string | undefined
}

export interface CheckedStep {
  readonly name: StepName
  readonly ms: number
  /** The reason why the step failed, with the fix if one is known. */
  readonly problem: string | undefined
}

const WRITE_STEPS = ["put", "again", "race", "replace"] as const
const READ_STEPS = ["get", "range", "last", "head", "list"] as const
const STEP_NAMES = ["open", "missing", ...WRITE_STEPS, ...READ_STEPS, "delete"] as const
export type StepName = (typeof STEP_NAMES)[number]

const BODY_BYTES = 64 * 1024
const RACERS = 8

export const checkBucket = Effect.fnUntraced(function* (
  bucket: TopologyBucket
): Effect.fn.Return<CheckedBucket, never, Scope.Scope> {
  const steps: Array<CheckedStep> = []
  const checked = { name: bucket.name, kind: bucket.location.kind, steps }
  const run = `meridian-check/${randomUUID()}`
  const store = yield* step(steps, "open", openStore(bucket))
  if (store === undefined) return checked
  for (const [name, work] of Record.toEntries(stepsOf(store, run))) yield* step(steps, name, work)
  const isDeleted = steps.at(-1)!.problem === undefined
  const warning = isDeleted ? yield* checkDeletedRetention(store, run, bucket) : undefined
  const look = yield* inspectBucket(store)
  const identity = look.kind === "marked" ? look : undefined
  return { ...checked, cluster: identity?.clusterId, incarnation: identity?.id, warning }
})

/** A store that retains deleted objects continues to bill for them. */
const checkDeletedRetention = (store: ObjectStore, run: string, { location }: TopologyBucket) => {
  if (store.keptOfDeleted === undefined) return Effect.succeed(undefined)
  return store.keptOfDeleted(`${run}/`).pipe(
    Effect.timeoutOption(programLimits.bucketCheckStepMs),
    Effect.match({
      onFailure: ({ cause }) => `cannot check whether the bucket retains deleted objects: ${causeText(cause)}`,
      onSuccess: (found) => {
        const kept = Option.getOrUndefined(found)
        if (kept === undefined) return undefined
        const time = kept.days === undefined ? "" : ` for ${kept.days} days`
        return `deleted objects are retained${time} as ${kept.as}, and billed: ${keptFix(kept, location)}`
      }
    })
  )
}

const keptFix = ({ as }: KeptOfDeleted, location: TopologyBucket["location"]): string => {
  const isVersions = as === "old versions"
  switch (location.kind) {
    case "gcs":
      return isVersions
        ? `turn versioning off (gcloud storage buckets update gs://${location.bucket} --no-versioning)`
        : `turn soft delete off (gcloud storage buckets update gs://${location.bucket} --clear-soft-delete)`
    case "azure":
      return `turn ${isVersions ? "versioning" : "soft delete"} for blobs off in account ${location.account}`
    default:
      return "add a lifecycle rule that expires noncurrent versions and delete markers after a day, or suspend versioning"
  }
}

/** The bucket responded, but the response was not correct. */
class Wrong extends Schema.TaggedError<Wrong>()("Wrong", { message: Schema.String }) {}

type Work = Effect.Effect<unknown, ObjectStoreError | Wrong>

/** Returns the steps in their order. */
const stepsOf = (store: ObjectStore, run: string): Record<Exclude<StepName, "open">, Work> => {
  const key = `${run}/a`
  const raced = `${run}/b`
  const body = randomBytes(BODY_BYTES)
  const bytesAt = (from: number, to: number, range?: ByteRange) =>
    Effect.flatMap(store.get(key, range), ({ bytes, objectBytes }) =>
      expect(
        bytes.equals(body.subarray(from, to)) && objectBytes === BODY_BYTES,
        `the bytes that were read differ from those that were written (${bytes.length} of ${objectBytes})`
      )
    )
  const race = Effect.gen(function* () {
    const puts = Array.from({ length: RACERS }, () => Effect.isSuccess(store.put(raced, [body])))
    const winners = (yield* Effect.all(puts, { concurrency: "unbounded" })).filter(Boolean).length
    yield* expect(
      winners === 1,
      `${winners} of ${RACERS} concurrent PUTs of one key succeeded: exactly one must succeed`
    )
  })
  const other = Buffer.from("other")
  const replace = Effect.gen(function* () {
    yield* retriedOnce(store.replace(raced, [other]))
    yield* expect((yield* store.get(raced)).bytes.equals(other), "a replaced object still has its old content")
  })
  const head = Effect.flatMap(store.head(key), ({ objectBytes }) =>
    expect(objectBytes === BODY_BYTES, `the object has ${objectBytes} bytes instead of ${BODY_BYTES}`)
  )
  const list = Effect.gen(function* () {
    const all = yield* store.list({ prefix: `${run}/`, limit: 10 })
    const later = yield* store.list({ prefix: `${run}/`, after: key, limit: 10 })
    const shown = (heads: ReadonlyArray<{ readonly key: string }>) =>
      heads.map((each) => each.key.slice(run.length + 1)).join(" ")
    yield* expect(shown(all) === "a b", `listing two keys returned "${shown(all)}" instead of "a b"`)
    yield* expect(shown(later) === "b", `listing after the first of two keys returned "${shown(later)}" instead of "b"`)
  })
  const deletes = Effect.andThen(
    retriedOnce(store.deleteMany([key, raced, `${run}/never`])),
    reasonIs(store.get(key), "NotFound", "a GET of a deleted key")
  )
  return {
    missing: reasonIs(store.get(key), "NotFound", "a GET of a missing key"),
    put: store.put(key, [body.subarray(0, 100), body.subarray(100)]),
    again: reasonIs(retriedOnce(store.put(key, [other])), "AlreadyExists", "a conditional PUT of an existing key"),
    race,
    replace,
    get: bytesAt(0, BODY_BYTES),
    range: bytesAt(1_000, 3_000, { offset: 1_000, length: 2_000 }),
    last: bytesAt(BODY_BYTES - 500, BODY_BYTES, { last: 500 }),
    head,
    list,
    delete: deletes
  }
}

/** Google Cloud Storage may refuse to change an object twice within a second. */
const retriedOnce = (call: Effect.Effect<void, ObjectStoreError>): Effect.Effect<void, ObjectStoreError> =>
  Effect.retry(call, { while: (error) => error.isRetryable, times: 1, schedule: Schedule.spaced(1_000) })

const expect = (isSo: boolean, otherwise: string): Effect.Effect<void, Wrong> =>
  isSo ? Effect.void : Effect.fail(new Wrong({ message: otherwise }))

const reasonIs = (call: Effect.Effect<unknown, ObjectStoreError>, reason: ObjectStoreError["reason"], what: string) =>
  Effect.matchEffect(call, {
    onSuccess: () => expect(false, `${what} succeeded: it must be refused (${reason})`),
    onFailure: (error) => (error.reason === reason ? Effect.void : Effect.fail(error))
  })

/** Runs `work` and records it in `steps`. Returns its result, or undefined if it failed. */
const step = Effect.fnUntraced(function* <A, R>(
  steps: Array<CheckedStep>,
  name: StepName,
  work: Effect.Effect<A, ObjectStoreError | Wrong, R>
) {
  const [beganAtMs, duration] = [performance.now(), programLimits.bucketCheckStepMs]
  const orElse = () => Effect.fail(new Wrong({ message: `no response within ${duration} ms` }))
  const result = yield* Effect.result(Effect.timeoutOrElse(work, { duration, orElse }))
  const problem = result._tag === "Success" ? undefined : problemOf(result.failure)
  steps.push({ name, ms: performance.now() - beganAtMs, problem })
  return result._tag === "Success" ? result.success : undefined
})

const problemOf = (error: ObjectStoreError | Wrong): string =>
  error instanceof ObjectStoreError ? `${error.reason}: ${causeText(error.cause)}` : error.message

/** Formats a table of milliseconds with a row for each bucket and a column for each step, followed by the problems. */
export const reportOf = (checked: ReadonlyArray<CheckedBucket>): string => {
  const cellOf = (bucket: CheckedBucket, name: StepName): string => {
    const found = bucket.steps.find((candidate) => candidate.name === name)
    if (found === undefined) return "-"
    return found.problem === undefined ? found.ms.toFixed(1) : "FAILED"
  }
  const table = textTable(
    ["bucket", "kind", ...STEP_NAMES.map((name) => (name === "open" ? "open ms" : name))],
    checked.map((bucket) => [bucket.name, bucket.kind, ...STEP_NAMES.map((name) => cellOf(bucket, name))])
  )
  const problems = checked.flatMap(({ name, steps }) => problemLines(name, steps))
  const owned = checked.flatMap(({ name, cluster }) =>
    cluster === undefined ? [] : [`${name} belongs to cluster ${cluster}`]
  )
  const warnings = warningsOf(checked).map((warning) => `warning: ${warning}`)
  const paragraphs = [table, owned, warnings, problems].filter((lines) => lines.length > 0)
  return paragraphs.map((lines) => `${lines.join("\n")}\n`).join("\n")
}

const warningsOf = (checked: ReadonlyArray<CheckedBucket>): ReadonlyArray<string> => [
  ...checked.flatMap(({ name, warning }) => (warning === undefined ? [] : [`${name}: ${warning}`])),
  ...sameBuckets(checked)
]

/** Warns about buckets with the same identity. Two access points with different names can lead to the same bucket. */
const sameBuckets = (checked: ReadonlyArray<CheckedBucket>): ReadonlyArray<string> =>
  checked.flatMap(({ name, incarnation = "" }, index) => {
    const same = checked.slice(0, index).find((other) => incarnation !== "" && other.incarnation === incarnation)
    if (same === undefined) return []
    return `${name} has the same identity as ${same.name}: if both point to one bucket, their two copies are really one; give each its own bucket`
  })

/** Returns one line for each bucket set that uses tiering. */
export const movesOf = (sets: Topology["bucketSets"]): string =>
  [...sets.values()]
    .flatMap(({ name, buckets, writes, moves }) =>
      moves === undefined
        ? []
        : `set ${name}: segments go to ${buckets.join(", ")} (${writes} must acknowledge), move to ` +
          `${moves.to.join(" and ")}, and are deleted from the first buckets after ${moves.holdMs / 1_000} s\n`
    )
    .join("")

/** Steps that failed for the same reason share one line. */
const problemLines = (bucket: string, steps: ReadonlyArray<CheckedStep>): ReadonlyArray<string> => {
  const names = new Map<string, Array<string>>()
  for (const { name, problem } of steps) {
    if (problem !== undefined) names.getOrInsert(problem, []).push(name)
  }
  return [...names].map(([problem, which]) => `${bucket}, ${which.join(", ")}: ${problem}`)
}
