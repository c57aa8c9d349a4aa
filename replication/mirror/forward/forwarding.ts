/**
 * Forwards the writes of this agent's clients to the sources of mirrors (README.md).
 *
 * Unlike copying, forwarding runs on every agent that clients can write to, and continues while the agent redirects its
 * clients before it stops. It therefore has its own layer, and its own client for each source.
 */
import { Clock, Context, Effect, Exit, FiberSet, Latch, Layer, Scope } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { mirrorNameOf, shiftOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState, type TopicState } from "#core/log/state/topic-state.ts"
import { type Connector } from "#core/ports/connector.ts"
import { type ProbeSource, WriteForwarding } from "#core/produce/write-forwarding.ts"
import { errorCodes, isRetriable } from "#core/protocol/error-codes.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { type BatchOutcome, ForwardError, keyOf, type ProducedBatch } from "#core/produce/produced-batch.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type ProducerClaim } from "#core/log/state/producer-states.ts"
import { makeChangeTask } from "../config-watch.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { type ForwardReport } from "../status/mirror-report.ts"
import { clientKeyOf, openSource, resolveCredentials, SourceSecurity } from "../source/mirror-source.ts"
import { divergedOf, divergedText, sourcePlaceOf } from "../mirrored-topic.ts"
import { type Mirror, mirrorsOf, sourceClusterIdOf, storedMirrorOf } from "../mirrors-in-log.ts"
import { settingProblemsOf } from "../source/source-access.ts"
import { brokersOfSource } from "../source/source-identity.ts"
import { ForwardingLane } from "./lane.ts"
import { Lease } from "./lease.ts"
import { forwardLimits } from "./limits.ts"
import { makeSharedIds } from "./shared-ids.ts"
import { notSent } from "./source-errors.ts"
import { makeSourceRoutes, type Route, type SourceRoutes } from "./source-routes.ts"
import { keepsId, switchedProducerOf } from "./switched-producers.ts"
import { ForwardTally } from "./reports.ts"
import { mirrorLimits } from "../limits.ts"
import { MirrorError } from "../mirror-error.ts"
import { untranslatedIdOf } from "../source/source-producer-ids.ts"
import { fetchAt } from "../source/source-cluster.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { offsetAt } from "#core/client/admin/topics.ts"

export class Forwarding extends Context.Service<
  Forwarding,
  WriteForwarding & {
    /** Returns a report for each mirror with `forward` that is not paused, by name. */
    readonly reports: () => ReadonlyMap<string, ForwardReport>
  }
>()("meridian/replication/mirror/Forwarding") {}

export const layer = (settings: Settings) => Layer.effect(Forwarding, make(settings))

/** Provides the port to the agent's produce path. */
export const portLayer = Layer.effect(WriteForwarding, Forwarding)

/** This agent's state for one mirror with `forward`. */
interface Forwarder {
  readonly tally: ForwardTally
  isPaused: boolean
  client?: {
    readonly key: string
    readonly source: Cluster
    readonly routes: SourceRoutes
    readonly scope: Scope.Closeable
  }
  /** The reason why the secrets cannot be read. An existing client continues with the secrets that it has. */
  loginFailure?: ForwardError
}

type Forwarders = Map<string, Forwarder>

const make = Effect.fnUntraced(function* (settings: Settings) {
  const log = yield* CommitLog
  const { self } = yield* PeerDirectory
  const clock = yield* Clock.Clock
  const fork = yield* FiberSet.makeRuntime<never, void, never>()
  const { state } = log
  const nowMs = (): number => monotonicMsOf(clock)
  const forwarders: Forwarders = new Map()
  const isForwarded: WriteForwarding["isForwarded"] = (topic) => mirrorOf(state, topic)?.document.forward === true

  const claims = new ProducerClaims()
  const onOutcome = (partition: PartitionState, batch: SegmentBatch, outcome: BatchOutcome): void => {
    const { topic } = partition
    const mirror = mirrorNameOf(topic) ?? ""
    const tally = forwarders.get(mirror)?.tally
    if (outcome instanceof ForwardError) {
      const fields = { mirror, topic: topic.name, why: outcome.message }
      if (tally?.addFailed(problemOf(outcome), nowMs()) === true) fork(logEvent("mirror.forwarding_failed", fields))
    } else if ("result" in outcome && outcome.result === "accepted") {
      tally?.addForwarded(topic.name, batch, log.databaseMs())
      const { producerId } = batch.summary
      const switched = switchedProducerOf(state, partition, producerId)
      const sourceOffset = Math.max(0, outcome.baseOffset - shiftOf(partition))
      if (switched !== undefined) tally?.addSwitched({ ...switched, partition: batch.partition, sourceOffset })
      if (!keepsId(state, partition, producerId)) claims.add(partition, batch)
    }
  }
  const lease = new Lease(clock)
  const lane = new ForwardingLane({
    state,
    nowMs,
    lease,
    isForwarded,
    onOutcome,
    routeOf: (partition, connection) => routeOf(state, forwarders, partition, connection),
    bytesMax: settings.requestBytesInFlight * forwardLimits.forwardBudgetPart
  })
  const keepClients = yield* makeClientKeeper(settings, forwarders, lane.wake)
  yield* startBackgroundTask(yield* makeChangeTask(log, Effect.map(keepClients, lane.wake)))
  fork(lease.run(log, lane.wake))
  yield* claims.start(log)
  yield* (yield* Metrics).observe("meridian_mirror_waiting_write_bytes", () =>
    forwarders.size + lane.bytes === 0 ? [] : [{ value: lane.bytes }]
  )
  const clientOf = (mirror: string) => forwarders.get(mirror)?.client?.source
  return Forwarding.of({
    isForwarded,
    lane,
    sharedIds: makeSharedIds(state, self.region, clientOf),
    probeSource: makeProbeSource(state, clientOf),
    reports: () => {
      const running = [...forwarders].filter(([, { isPaused }]) => !isPaused)
      return new Map(running.map(([name, { tally }]) => [name, tally.report(nowMs())]))
    }
  })
})

const mirrorOf = (state: LogState, topic: Pick<TopicState, "configs"> | undefined): Mirror | undefined => {
  const name = mirrorNameOf(topic)
  return name === undefined ? undefined : storedMirrorOf(state, name)
}

/** Batches are refused while the mirror would not copy them back. */
const routeOf = (state: LogState, forwarders: Forwarders, partition: PartitionState, connection: number): Route => {
  const { topic } = partition
  const { document, isPaused } = mirrorOf(state, topic)!
  const { name } = document
  if (isPaused) return notSent(`mirror ${name} is paused: run \`meridian mirror resume ${name}\``)
  if (divergedOf(topic).includes(partition.partition)) return notSent(divergedText(name, topic.name))
  const forwarder = forwarders.get(name)
  return forwarder?.client?.routes.routeOf(partition, connection) ?? forwarder?.loginFailure ?? "wait"
}

/** Returns the error's message if an operator may have to act, and undefined if the producer's batch is at fault. */
const problemOf = ({ errorCode, message }: ForwardError): string | undefined =>
  isRetriable(errorCode) || errorCode === errorCodes.POLICY_VIOLATION ? message : undefined

/** Returns an effect that opens, replaces and closes the clients, so that they match the documents and the secrets. */
const makeClientKeeper = Effect.fnUntraced(function* (
  settings: Settings,
  forwarders: Forwarders,
  onChange: () => void
) {
  const { state } = yield* CommitLog
  const secrets = { allowed: settings.mirrorSecrets, resolve: yield* SourceSecurity }
  const parent = yield* Effect.scope
  const context = yield* Effect.context<Connector>()

  const close = (forwarder: Forwarder): Effect.Effect<void> => {
    const { client } = forwarder
    delete forwarder.client
    return client === undefined ? Effect.void : Scope.close(client.scope, Exit.void)
  }

  const keep = Effect.fnUntraced(function* (forwarder: Forwarder, document: MirrorDocument) {
    // The controller pauses such a mirror too, but it may run on an agent with other settings.
    const [unset] = settingProblemsOf(document, settings)
    if (unset !== undefined) {
      forwarder.loginFailure = notSent(`mirror ${document.name} may not log in to its source: ${unset}`)
      return yield* close(forwarder)
    }
    const login = yield* Effect.result(resolveCredentials(document, secrets))
    if (login._tag === "Failure") {
      forwarder.loginFailure = notSent(`mirror ${document.name} cannot log in to its source: ${login.failure.message}`)
      return
    }
    delete forwarder.loginFailure
    const key = clientKeyOf(document.source, login.success, sourceClusterIdOf(state, document.name))
    if (forwarder.client?.key === key) return
    yield* close(forwarder)
    const scope = yield* Scope.fork(parent)
    const opened = yield* openSource(document, login.success, brokersOfSource(state, document.name), "forward").pipe(
      Effect.bindTo("source"),
      Effect.bind("routes", ({ source }) => makeSourceRoutes({ mirror: document.name, source, onChange })),
      Effect.provideService(Scope.Scope, scope),
      Effect.provideContext(context)
    )
    forwarder.client = { ...opened, key, scope }
  })

  return Effect.gen(function* () {
    const mirrors = mirrorsOf(state).filter(({ document }) => document.forward === true)
    for (const [name, forwarder] of forwarders) {
      if (mirrors.some(({ document }) => document.name === name)) continue
      forwarders.delete(name)
      yield* close(forwarder)
    }
    for (const { document, isPaused } of mirrors) {
      const forwarder = forwarders.getOrInsertComputed(document.name, () => ({ tally: new ForwardTally(), isPaused }))
      forwarder.isPaused = isPaused
      yield* isPaused ? close(forwarder) : keep(forwarder, document)
    }
  })
})

/**
 * Reports the principals of forwarded producers to the log (core/log/features/ownership/feature.ts), in the background.
 * A claim that is dropped or fails is repeated with the producer's next batch.
 */
export class ProducerClaims {
  readonly #due = new BoundedMap<string, ProducerClaim>(forwardLimits.forwardClaimsMax)
  readonly #notEmpty = Latch.makeUnsafe()

  /** Call this for each batch that the source has acknowledged. */
  add({ producers }: PartitionState, batch: ProducedBatch): void {
    const { owner, producerId, producerEpoch } = batch.summary
    if (owner === undefined || producers?.get(producerId)?.owner !== undefined) return
    const { topicId, partition } = batch
    this.#due.set(keyOf(batch), { topicId, partition, producerId, producerEpoch, owner })
    this.#notEmpty.openUnsafe()
  }

  start(log: Pick<CommitLog["Service"], "submit">): Effect.Effect<void, never, Scope.Scope> {
    const submit = Effect.suspend(() => {
      const claims = [...this.#due.values()]
      this.#due.clear()
      this.#notEmpty.closeUnsafe()
      return Effect.ignore(log.submit({ kind: "claim-producers", claims }))
    })
    return startBackgroundTask({ work: Effect.andThen(this.#notEmpty.await, submit), pauseMs: 0 })
  }
}

/**
 * Checks that a mirror's source still has the original of a duplicate (core/produce/retries/retry-review.ts). The
 * mirror's copy proves only that the source had it once, because the source may have recreated the topic.
 */
const makeProbeSource = (state: LogState, clientOf: (mirror: string) => Cluster | undefined): ProbeSource =>
  Effect.fnUntraced(function* (partition, { baseOffset, nextOffset }, retry) {
    const { producerId, producerEpoch, baseSequence, offsetCount } = retry
    const { topic } = partition
    const source = clientOf(mirrorNameOf(topic) ?? "")
    if (source === undefined) return yield* new MirrorError({ message: `writes to ${topic.name} are not forwarded` })
    const isOriginal = (bytes: Buffer, at: number): boolean =>
      untranslatedIdOf(state, batchHeader.producerId(bytes, at)) === producerId &&
      batchHeader.producerEpoch(bytes, at) === producerEpoch &&
      batchHeader.baseSequence(bytes, at) === baseSequence
    // A broker returns the first batch whole, however small the limit is.
    const isExact = nextOffset - baseOffset <= offsetCount
    const partitionBytes = isExact ? batchHeader.BATCH_HEADER_BYTES : mirrorLimits.mirrorProbeBytes
    const [place, shift] = [sourcePlaceOf(partition), shiftOf(partition)]
    // A wider range ends at a later batch of the same producer, so the original is near its end.
    let offset = Math.max(baseOffset, nextOffset - offsetCount - mirrorLimits.mirrorProbeOffsets) - shift
    if (!isExact) offset = Math.max(offset, yield* offsetAt(source, place, "earliest", mirrorLimits.mirrorQueryMs))
    while (offset < nextOffset - shift) {
      const fetched = yield* fetchAt(source, { ...place, offset }, partitionBytes)
      if (batchHeader.someBatch(fetched.batches, isOriginal)) return
      if (isExact || fetched.batches.length === 0) break
      offset = fetched.nextOffset
    }
    return yield* new MirrorError({ message: `the source of ${topic.name} lacks a retry's original` })
  })
