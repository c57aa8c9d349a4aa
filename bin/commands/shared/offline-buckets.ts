/** Opens the buckets for commands that work whether or not agents are running. It creates nothing. */
import { Effect, type Scope } from "effect"
import { causeText } from "#core/model/text/cause-text.ts"
import { type Bucket, type ObjectStore } from "#core/ports/object-store.ts"
import { type Topology, type TopologyBucket } from "#regions/topology/topology.ts"
import { claimOf, clusterOf, inspectBucket, type Inspection } from "#replication/buckets/bucket-identity.ts"
import { type FoundBucket } from "#replication/copies/scrub/full-scrub.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, invalid } from "../../process/command-failed.ts"
import { openStore } from "../../stores/open-store.ts"
import { explainLog, type OfflineLog } from "./offline-log.ts"

type Opening = Effect.fn.Return<ReadonlyArray<FoundBucket>, CommandFailed, Scope.Scope>

/** Opens all buckets. A bucket is skipped if it cannot be opened or does not belong to this cluster. */
export const openAll = Effect.fnUntraced(function* (
  topology: Topology,
  { tail, clusterId, source }: OfflineLog,
  isDryRun: boolean
): Opening {
  const inspected = yield* inspectAll(topology, isDryRun)
  const ofLog = clusterOf({ store: source.store, state: tail.state }, clusterId, inspected.contents)
  return selectOwn(inspected, yield* Effect.mapError(ofLog, explainLog))
})

/** Like `openAll`, for a command that has no log. The cluster is the one whose identity most buckets have. */
export const openOfOneCluster = Effect.fnUntraced(function* (topology: Topology, isDryRun: boolean): Opening {
  const inspected = yield* inspectAll(topology, isDryRun)
  const ids = inspected.contents.flatMap((each) => (each.kind === "marked" ? [each.clusterId] : []))
  const countOf = (id: string): number => ids.filter((other) => other === id).length
  const [clusterId = ""] = ids.toSorted((left, right) => countOf(right) - countOf(left))
  return selectOwn(inspected, { clusterId, hasSegments: false, isAsOld: () => true })
})

const inspectAll = Effect.fnUntraced(function* (topology: Topology, isDryRun: boolean) {
  const inMemory = topology.buckets.find(({ location }) => location.kind === "memory")
  if (inMemory !== undefined) {
    return yield* invalid(`bucket ${inMemory.name} is in memory: only the agent's own process can read it`)
  }
  const duration = programLimits.bucketCheckStepMs
  const open = (declared: TopologyBucket) =>
    openStore(declared, isDryRun ? "untouched" : "existing").pipe(
      Effect.mapError(({ cause }) => causeText(cause)),
      Effect.timeoutOrElse({ duration, orElse: () => Effect.fail(`timed out after ${duration} ms`) }),
      Effect.result,
      Effect.map((result) => ({ declared, result }))
    )
  const opened = yield* Effect.forEach(topology.buckets, open, { concurrency: "unbounded" })
  const inspections = opened.map(({ result }): Effect.Effect<Inspection> =>
    result._tag === "Success"
      ? inspectWithRetries(result.success)
      : Effect.succeed({ kind: "unknown", why: result.failure })
  )
  const contents = yield* Effect.all(inspections, { concurrency: "unbounded" })
  return { opened, contents }
})

/** A command keeps its choice of buckets until it ends, so one slow response must not exclude a bucket. */
export const inspectWithRetries = (store: ObjectStore): Effect.Effect<Inspection> =>
  Effect.repeat(inspectBucket(store), {
    while: ({ kind }) => kind === "unknown",
    times: programLimits.bucketIdentityAttemptsMax - 1
  })

const selectOwn = (
  { opened, contents }: Effect.Success<ReturnType<typeof inspectAll>>,
  cluster: Parameters<typeof claimOf>[2]
): ReadonlyArray<FoundBucket> =>
  opened.map(({ declared, result }, number): FoundBucket => {
    const { name, region, zone } = declared
    if (result._tag === "Failure") return { name, bucket: undefined, problem: `it cannot be opened: ${result.failure}` }
    const bucket: Bucket = { name, region, zone, store: result.success }
    const claim = claimOf(number, contents, cluster)
    if (claim.kind === "wait" || claim.kind === "refuse") return { name, bucket: undefined, problem: claim.why }
    // Only agents write a bucket's identity object. A command might otherwise write it to the mount point of an
    // unmounted volume.
    if (claim.kind === "take") return { name, bucket: undefined, problem: UNIDENTIFIED }
    return { name, bucket, problem: undefined }
  })

const UNIDENTIFIED =
  "it does not have this cluster's bucket identity: if it is the right bucket, a running agent will write one"
