/**
 * Runs all mirrors that are defined in the log, for as long as the agent runs. Each mirror has a client for its source,
 * a worker that copies this agent's share of the partitions (mirror-worker.ts), and on one agent an active controller
 * that syncs topics and groups (mirror-controller.ts).
 *
 * Mirrors have their own segment buffer, because they write a lot of data and producers must not wait behind them.
 */
import { Clock, Context, Effect, Fiber, Layer, type Scope } from "effect"
import { type BrokerCheck } from "#core/client/cluster.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { type Settings } from "#core/config/settings.ts"
import { GroupCoordinator } from "#core/groups/coordinator/group-coordinator.ts"
import { IndexPages } from "#core/fetch/index-pages.ts"
import { RunReader } from "#core/fetch/run-reader.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { isProduction } from "#core/model/agent-profile.ts"
import { ArchiveWaits } from "#core/ports/archive-waits.ts"
import { Connector } from "#core/ports/connector.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { WriteHold } from "#core/ports/write-hold.ts"
import { SegmentBuffer } from "#core/produce/segment-buffer.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Forwarding } from "./forward/forwarding.ts"
import { makeChangeTask } from "./config-watch.ts"
import { CopyBuffer } from "./copy/copy-buffer.ts"
import { mirrorLimits } from "./limits.ts"
import { makeController } from "./sync/mirror-controller.ts"
import { type MirrorDocument } from "./document/mirror-document.ts"
import { type MirrorError } from "./mirror-error.ts"
import { type ForwardReport, type MirrorReport, NOT_RUNNING } from "./status/mirror-report.ts"
import { type MirrorServices, type OpenMirror } from "./mirror-services.ts"
import { clientKeyOf, resolveCredentials, openSource, SourceSecurity } from "./source/mirror-source.ts"
import { type CopiedLoads, makeWorker } from "./copy/mirror-worker.ts"
import { CommitOrder } from "./offsets/commit-order.ts"
import { copiersOf } from "./mirrored-topic.ts"
import { mirrorsOf, sourceClusterIdOf, topicsOfMirror } from "./mirrors-in-log.ts"
import { endExpiredHolds } from "./promotion/promotion.ts"
import { makeFeeder } from "./reverse/feeder.ts"
import { brokersOfSource } from "./source/source-identity.ts"
import { type PlacementCheck } from "#core/model/topic-placement.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"

export class Mirrors extends Context.Service<
  Mirrors,
  {
    readonly services: MirrorServices
    /** Returns a report for each mirror that is not paused. */
    readonly reports: () => ReadonlyArray<MirrorReport>
    /** Returns undefined unless the mirror is running on this agent. */
    readonly directLoadsOf: (mirror: string) => CopiedLoads | undefined
    /** Opens a new client for the source, for use by a command. Fails if the secrets cannot be read. */
    readonly open: (
      document: MirrorDocument,
      purpose: string,
      check?: BrokerCheck
    ) => Effect.Effect<OpenMirror, MirrorError, Scope.Scope>
  }
>()("meridian/replication/mirror/Mirrors") {}

export const layer = (settings: Settings, checkPlacement: PlacementCheck) =>
  Layer.effect(Mirrors, make(settings, checkPlacement)).pipe(
    Layer.provide(IndexPages.layer),
    Layer.provide(SegmentBuffer.layerForMirrors(settings))
  )

interface Running {
  readonly order: CommitOrder
  /** A fingerprint of the document, the secrets and the source. The mirror restarts when the fingerprint changes. */
  key?: string
  fiber?: Fiber.Fiber<never>
  /** The reason why the secrets cannot be read. The mirror continues with the secrets that it read earlier. */
  loginProblem?: string | undefined
  report: () => Omit<MirrorReport, "mirror">
  directLoads?: (() => CopiedLoads) | undefined
}

const make = Effect.fnUntraced(function* (settings: Settings, checkPlacement: PlacementCheck) {
  const services: MirrorServices = {
    log: yield* CommitLog,
    archive: yield* ArchiveWaits,
    directory: yield* PeerDirectory,
    coordinator: yield* GroupCoordinator,
    // The limit allows one segment to fill while `segmentsInFlight` other segments are being written.
    buffer: new CopyBuffer(yield* SegmentBuffer, settings.segmentBytes * (settings.segmentsInFlight + 1)),
    pages: yield* IndexPages,
    store: yield* MetadataStore,
    runs: yield* RunReader,
    entropy: yield* Entropy,
    clock: yield* Clock.Clock,
    checkPlacement,
    settings
  }
  const connector = yield* Connector
  const forwarding = yield* Forwarding
  const secrets = { allowed: settings.mirrorSecrets, resolve: yield* SourceSecurity }
  const open = (document: MirrorDocument, login: ClientSecurity, purpose?: string, check?: BrokerCheck) =>
    openSource(document, login, check ?? brokersOfSource(services.log.state, document.name), purpose).pipe(
      Effect.provideService(Connector, connector),
      Effect.map((source): OpenMirror => ({ ...services, document, source }))
    )
  const all = new Map<string, Running>()
  /** These outlast a pause, during which a group may commit in both clusters. */
  const orders = new Map<string, CommitOrder>()
  const keep = Effect.fnUntraced(function* (document: MirrorDocument) {
    const order = orders.getOrInsertComputed(document.name, () => new CommitOrder())
    const running = all.getOrInsert(document.name, { order, report: () => NOT_RUNNING })
    const login = yield* Effect.result(resolveCredentials(document, secrets))
    const stopped = () => stoppedReport(services, document.name)
    if (login._tag === "Failure") {
      const why = login.failure.message
      if (why !== running.loginProblem) yield* logEvent("mirror.login_unavailable", { mirror: document.name, why })
      running.loginProblem = why
      if (running.fiber === undefined) running.report = stopped
      return
    }
    running.loginProblem = undefined
    const key = clientKeyOf(document, login.success, sourceClusterIdOf(services.log.state, document.name))
    if (running.key === key) return
    yield* stop(running)
    running.key = key
    running.fiber = yield* Effect.forkScoped(
      Effect.forever(run(running, stopped, (purpose) => open(document, login.success, purpose)))
    )
  })
  const check = Effect.gen(function* () {
    // A failure is ignored, because the next check finds the same holds.
    yield* Effect.ignore(endExpiredHolds(services))
    const mirrors = mirrorsOf(services.log.state)
    for (const name of orders.keys()) if (!mirrors.some(({ document }) => document.name === name)) orders.delete(name)
    const wanted = mirrors.flatMap(({ document, isPaused }) => (isPaused ? [] : [document]))
    for (const [name, running] of all) {
      if (wanted.some((document) => document.name === name)) continue
      yield* stop(running)
      all.delete(name)
    }
    for (const document of wanted) yield* keep(document)
  })
  // A mirror writes to its source, so it must not run on a database that may be replaced.
  const keepAll = Effect.andThen((yield* WriteHold).ended, check)
  if (isProduction(services.directory.self)) yield* startBackgroundTask(yield* makeChangeTask(services.log, keepAll))
  return Mirrors.of({
    services,
    open: (document, purpose, brokerCheck) =>
      Effect.flatMap(resolveCredentials(document, secrets), (login) => open(document, login, purpose, brokerCheck)),
    reports: () => reportsOf(all, forwarding.reports()),
    directLoadsOf: (mirror) => all.get(mirror)?.directLoads?.()
  })
})

/** An agent that copies none of the mirror's topics blocks nothing if it cannot run the mirror. */
const stoppedReport = ({ log, directory }: MirrorServices, mirror: string): Omit<MirrorReport, "mirror"> => ({
  ...NOT_RUNNING,
  isStopped: topicsOfMirror(log.state, mirror).some((topic) =>
    copiersOf(topic, directory.members()).some(({ session }) => session === directory.self.session)
  )
})

/** An agent of an agent group runs no mirrors, but it forwards writes. */
const reportsOf = (
  all: ReadonlyMap<string, Running>,
  forwarded: ReadonlyMap<string, ForwardReport>
): ReadonlyArray<MirrorReport> =>
  Array.from(new Set([...all.keys(), ...forwarded.keys()]), (mirror) => {
    const running = all.get(mirror)
    const known: Omit<MirrorReport, "mirror"> = running?.report() ?? NOT_RUNNING
    const report = { ...known, mirror, problem: running?.loginProblem ?? known.problem }
    return forwarded.has(mirror) ? { ...report, forwarded: forwarded.get(mirror) } : report
  })

/**
 * Runs one mirror. After a defect, it reports the defect, waits and returns, and the caller restarts it. An unexpected
 * response from the source must neither crash the agent nor stop a mirror silently.
 */
const run = (
  running: Running,
  stopped: Running["report"],
  open: (purpose?: string) => Effect.Effect<OpenMirror, never, Scope.Scope>
): Effect.Effect<unknown> =>
  Effect.gen(function* () {
    const mirror = yield* open()
    const feeder = mirror.document.reverse === true ? yield* makeFeeder(yield* open("feed")) : undefined
    const [worker, controller] = [yield* makeWorker(mirror), makeController(mirror, running.order)]
    running.report = () => ({ ...worker.report(), feed: feeder?.report(), control: controller.report() })
    running.directLoads = worker.directLoads
    yield* Effect.addFinalizer(() => Effect.sync(() => (running.directLoads = undefined)))
    return yield* Effect.raceAllFirst([worker.run, controller.run, feeder?.run ?? Effect.never])
  }).pipe(
    Effect.scoped,
    Effect.catchDefect((defect) => {
      const why = String(defect)
      running.report = () => ({ ...stopped(), problem: `the mirror has failed and will restart: ${why}` })
      return Effect.andThen(logEvent("mirror.internal_error", { why }), Effect.sleep(mirrorLimits.mirrorRetryMsMax))
    })
  )

const stop = ({ fiber }: Running): Effect.Effect<void> => (fiber === undefined ? Effect.void : Fiber.interrupt(fiber))
