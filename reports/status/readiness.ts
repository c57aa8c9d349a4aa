/**
 * Decides whether an agent can serve clients. The state is kept in memory, so `/ready` never waits.
 *
 * Background loops query the log for its newest entry (core/log/log-check.ts), and each bucket for one key. Buckets are
 * probed even without traffic, because an idle agent would otherwise not notice that a bucket has failed, recovered or
 * been replaced. `QuorumStatus` interprets the results. Only writes can show whether buckets and the database accept
 * writes, because a full disk still serves reads (replication/quorum/write-check.ts, reports/status/overview/database-space.ts).
 * Membership renewals show whether commits complete, which they do not on a primary without its synchronous standby.
 *
 * The agent logs once when a bucket is suspended and once when it resumes, but does not log each failed call.
 *
 * If the log state permanently stops following the log, the agent must exit (`logStopped`).
 */
import { Clock, Effect, type Scope } from "effect"
import { LogCheck } from "#core/log/log-check.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { limits } from "#core/model/limits.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { type ObjectStore, type ObjectStoreError, PROBE_KEY } from "#core/ports/object-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { monotonicMs, monotonicMsOf } from "#core/runtime/monotonic.ts"
import { statusLimits } from "./limits.ts"
import { type TopologyBucketSet, failureDomainOf } from "#regions/topology/topology.ts"
import { type BucketStatus, QuorumStatus } from "#replication/quorum/quorum.ts"
import { type OwnedBucket, type OpenedBucket } from "#replication/buckets/ownership.ts"
import { logEvent } from "#core/telemetry/log-events.ts"

export interface Readiness {
  /** Returns the reasons why the agent is not ready, or an empty list. */
  readonly notReady: () => ReadonlyArray<string>
  /** Returns the problems that do not stop the agent from serving clients. */
  readonly degraded: () => ReadonlyArray<string>
  /** Returns how long the database has not responded. The agent queries it every second. */
  readonly databaseSilentMs: () => number
  /** Completes with the reason if the log state permanently stops following the log, and never otherwise. */
  readonly logStopped: Effect.Effect<string>
}

interface State {
  isStopping: boolean
  /** The buckets that responded to their last probe. */
  readonly responding: Set<string>
  /** The buckets whose outage has been logged, with the time at which it started. */
  readonly suspendedSinceMs: Map<string, number>
}

interface Options {
  /** Returns the current bucket set, whose members may change. */
  readonly bucketSet: () => TopologyBucketSet
  readonly buckets: ReadonlyArray<ReadyBucket>
  /** Returns the error if the database responds, but is out of space or would not survive a region. */
  readonly databaseUnwritable?: () => string | undefined
  /** See `PeerDirectory.writeOverdueMs`. */
  readonly writeOverdueMs?: () => number
  /** See `WriteCheck.failureOf`. */
  readonly writeFailureOf?: (bucket: string) => string | undefined
  /** See `watchInlineOnly`. */
  readonly isInlineOnly?: (nowMs: number) => boolean
}

type ReadyBucket = OpenedBucket & Partial<Pick<OwnedBucket, "refusedWhy" | "probe">>

export const make = (options: Options): Effect.Effect<Readiness, never, LogCheck | QuorumStatus | Scope.Scope> =>
  Effect.gen(function* () {
    const quorum = yield* QuorumStatus
    const clock = yield* Clock.Clock
    const log = yield* LogCheck
    const state: State = { isStopping: false, responding: new Set(), suspendedSinceMs: new Map() }
    yield* startBackgroundTask({ work: logBucketChanges(state, quorum), pauseMs: statusLimits.readinessProbeMs })
    for (const bucket of options.buckets) yield* startProbing(options, state, quorum, bucket)
    // The agent must report that it is not ready during shutdown, because the Kafka listeners close right after this
    // scope, but the HTTP port stays open much longer.
    yield* Effect.addFinalizer(() =>
      Effect.sync(() => {
        state.isStopping = true
      })
    )
    return {
      notReady: () => {
        const reasons: Array<string> = []
        if (state.isStopping) reasons.push("the agent is stopping")
        reasons.push(...databaseProblem(log, options.writeOverdueMs?.() ?? 0))
        const unwritable = options.databaseUnwritable?.()
        if (unwritable !== undefined) reasons.push(unwritable)
        return [...reasons, ...quorumProblem(options, quorum, state, monotonicMsOf(clock))]
      },
      degraded: () => {
        // Report the latest failure, because the one that suspended the bucket may have been followed by a different
        // one.
        const away = new Map(
          quorum.buckets().flatMap(({ name, writes, failure }) => (writes === "healthy" ? [] : [[name, failure?.why]]))
        )
        const movesTo = options.bucketSet().moves?.to ?? []
        const targets = options.buckets.filter(({ bucket }) => movesTo.includes(bucket.name))
        return [...membersOf(options), ...targets]
          .filter(({ bucket: { name }, isOpen }) => !isOpen() || away.has(name))
          .map(({ bucket: { name }, refusedWhy }) => {
            const refused = refusedWhy?.()
            if (refused !== undefined) return `bucket ${name} is refused: ${refused}`
            const why = away.get(name)
            return `bucket ${name} does not accept writes${why === undefined ? "" : `: ${why}`}`
          })
      },
      databaseSilentMs: () => log.silentMs(),
      logStopped: log.stopped
    }
  })

const databaseProblem = (log: LogCheck["Service"], overdueMs: number): ReadonlyArray<string> => {
  const [silentMs, failure] = [log.silentMs(), log.failure()]
  if (silentMs > statusLimits.readinessStaleMs) {
    const why =
      failure === undefined ? "" : `: ${causeText(failure instanceof MetadataError ? failure.cause : failure)}`
    return [`the database has not responded for ${Math.round(silentMs / 1000)} s${why}`]
  }
  return overdueMs > statusLimits.readinessStaleMs
    ? [`the database responds, but has not completed a write for ${Math.round(overdueMs / 1000)} s`]
    : []
}

const startProbing = (
  { isInlineOnly }: Options,
  state: State,
  quorum: QuorumStatus["Service"],
  ready: ReadyBucket
): Effect.Effect<void, never, Scope.Scope> => {
  const { name } = ready.bucket
  let probedAtMs = -Infinity
  const probeIfDue = Effect.gen(function* () {
    const nowMs = yield* monotonicMs
    const isHealthy =
      state.responding.has(name) && quorum.buckets().some((each) => each.name === name && each.writes === "healthy")
    const mayWait = isInlineOnly?.(nowMs) === true && isHealthy
    if (!mayWait || nowMs - probedAtMs >= statusLimits.inlineOnlyProbeMs) {
      probedAtMs = nowMs
      yield* probeBucket(state, quorum, ready)
    }
  })
  return startBackgroundTask({ work: probeIfDue, pauseMs: limits.bucketProbeMs })
}

const probeBucket = Effect.fnUntraced(function* (
  state: State,
  quorum: QuorumStatus["Service"],
  { bucket: { name, store }, probe }: ReadyBucket
) {
  // The probe does not use LIST: stores charge ten times as much for it, and an S3 directory bucket scans all keys.
  const request = probe ?? headProbeKey(store)
  const result = yield* request.pipe(
    Effect.mapError((error) => error.message),
    Effect.timeoutOrElse({
      duration: limits.bucketProbeTimeoutMs,
      orElse: () => Effect.fail(`no response to a probe within ${limits.bucketProbeTimeoutMs} ms`)
    }),
    Effect.result
  )
  if (result._tag === "Success") state.responding.add(name)
  else state.responding.delete(name)
  quorum.probed(name, result._tag === "Success" ? { kind: "responded" } : { kind: "failed", why: result.failure })
})

/** Requests one key, which need not exist. */
const headProbeKey = (store: ObjectStore): Effect.Effect<void, ObjectStoreError> =>
  Effect.catch(Effect.asVoid(store.head(PROBE_KEY)), (error) =>
    error.reason === "NotFound" ? Effect.void : Effect.fail(error)
  )

const logBucketChanges = Effect.fnUntraced(function* (state: State, quorum: QuorumStatus["Service"]) {
  const nowMs = yield* monotonicMs
  for (const { name, suspendedSinceMs, failure, copiesMissed } of quorum.buckets()) {
    const loggedSinceMs = state.suspendedSinceMs.get(name)
    if (suspendedSinceMs !== undefined && loggedSinceMs === undefined) {
      state.suspendedSinceMs.set(name, suspendedSinceMs)
      yield* logEvent("bucket.suspended", { bucket: name, why: failure?.why ?? "unknown" })
    } else if (suspendedSinceMs === undefined && loggedSinceMs !== undefined) {
      state.suspendedSinceMs.delete(name)
      yield* logEvent("bucket.resumed", { bucket: name, awayMs: nowMs - loggedSinceMs, copiesMissed })
    }
  }
})

const membersOf = ({ bucketSet, buckets }: Options): ReadonlyArray<ReadyBucket> =>
  buckets.filter(({ bucket }) => bucketSet().buckets.includes(bucket.name))

/** Returns an empty list if buckets in enough failure domains would accept a write. */
const quorumProblem = (
  options: Options,
  quorum: QuorumStatus["Service"],
  state: State,
  nowMs: number
): ReadonlyArray<string> => {
  const bucketSet = options.bucketSet()
  const status = new Map(quorum.buckets().map((bucket) => [bucket.name, bucket]))
  // A successful probe proves little right after a failed PUT, and nothing about a bucket that is full or read-only.
  const mayWork = ({ name, writes, failure }: BucketStatus): boolean =>
    writes === "healthy" ||
    (state.responding.has(name) &&
      failure?.isWriteRefused !== true &&
      nowMs - (failure?.atMs ?? -Infinity) >= statusLimits.bucketFailureBelievedMs)
  const isUsable = ({ bucket: { name }, isOpen }: OpenedBucket): boolean => {
    const known = status.get(name)
    return isOpen() && known !== undefined && mayWork(known) && options.writeFailureOf?.(name) === undefined
  }
  const members = membersOf(options)
  const usable = members.filter(isUsable)
  const domains = new Set(usable.map(({ bucket }) => failureDomainOf(bucket, bucketSet.failureDomain)))
  if (domains.size >= bucketSet.writes) return []
  const unusable = members.filter((member) => !usable.includes(member))
  const broken = unusable.map(({ bucket }) => bucket.name)
  const whys = unusable.flatMap(({ bucket: { name }, refusedWhy }) => {
    const refused = refusedWhy?.()
    if (refused !== undefined) return [`bucket ${name} is refused: ${refused}`]
    const why = status.get(name)?.failure?.why ?? options.writeFailureOf?.(name)
    return why === undefined ? [] : [`bucket ${name} does not accept writes: ${why}`]
  })
  return [
    ...whys,
    `buckets in ${domains.size} of ${bucketSet.writes} needed ${bucketSet.failureDomain}s work; unavailable: ${broken.join(", ")}`
  ]
}

interface WriteCounters {
  readonly inlineBytes: number
  readonly segmentsWritten: number
  readonly segmentsFailed: number
}

/**
 * Detects that an agent's producers write only inline. Such producers do not wait for any bucket, so the agent probes
 * its healthy buckets less often. The probes would otherwise cost more than the packs. The returned function notices
 * changes of the live `counters`, so it must be called every few seconds.
 */
export const watchInlineOnly = (counters: WriteCounters): ((nowMs: number) => boolean) => {
  const inline = { count: 0, changedAtMs: -Infinity }
  const segments = { count: 0, changedAtMs: -Infinity }
  const isRecent = (seen: typeof inline, count: number, nowMs: number): boolean => {
    if (count !== seen.count) Object.assign(seen, { count, changedAtMs: nowMs })
    return nowMs - seen.changedAtMs < statusLimits.inlineOnlyMs
  }
  return (nowMs) => {
    const hasSegments = isRecent(segments, counters.segmentsWritten + counters.segmentsFailed, nowMs)
    return isRecent(inline, counters.inlineBytes, nowMs) && !hasSegments
  }
}
